/** Encodes JSON for the responses that clients split into lines. */

/** JSON allows these in a string, but Python's requests and httpx end a line at each of them. */
const unicodeLineBreaks = /[\u0085\u2028\u2029]/g;

/** Like `JSON.stringify`, but the result is one line by any definition. */
export function oneLineJson(value: object): string {
  return JSON.stringify(value).replace(unicodeLineBreaks, escaped);
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}
