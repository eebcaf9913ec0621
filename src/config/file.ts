/** Reads a configuration file: a JSON object that may have comments and trailing commas. */
import { readFileSync } from 'node:fs';
import { getNodeValue, parseTree, printParseErrorCode, visit, type JSONVisitor } from 'jsonc-parser';
import { errorMessage } from '../base/errors.ts';
import type { SettingProblem } from './checks.ts';
import { decodeText, EncodingError } from '../base/text-encoding.ts';

export type ConfigFile =
  | { readonly type: 'ok'; readonly content: Readonly<Record<string, unknown>> }
  | { readonly type: 'bad'; readonly problem: SettingProblem };

const syntax = { allowTrailingComma: true };
/** The parser is recursive. A valid configuration has at most five levels. */
const depthMax = 32;
/** A parsed file takes many times its size in memory. The largest valid one is far smaller. */
const fileMiBMax = 1;
const encodings = 'text in UTF-8, or in UTF-16 with a byte order mark (save the file as UTF-8)';

const expectations: Readonly<Record<ReturnType<typeof printParseErrorCode>, string>> = {
  InvalidSymbol: 'JSON (names and strings in double quotes, comments after //)',
  InvalidNumberFormat: 'a number',
  PropertyNameExpected: 'a name in double quotes',
  ValueExpected: 'a value',
  ColonExpected: 'a colon',
  CommaExpected: 'a comma',
  CloseBraceExpected: 'a closing }',
  CloseBracketExpected: 'a closing ]',
  EndOfFileExpected: 'the end of the file',
  InvalidCommentToken: 'a comment',
  UnexpectedEndOfComment: '*/ to close the comment',
  UnexpectedEndOfString: 'a closing double quote',
  UnexpectedEndOfNumber: 'a complete number',
  InvalidUnicode: 'four hexadecimal digits after \\u (write a backslash as \\\\)',
  InvalidEscapeCharacter: 'a valid escape sequence (write a backslash as \\\\)',
  InvalidCharacter: 'a string without control characters',
  '<unknown ParseErrorCode>': 'JSON',
};

export function readConfigFile(file: string): ConfigFile {
  const bad = (expected: string, found: unknown, place = file): ConfigFile => ({
    type: 'bad',
    problem: { path: 'config', expected, found, source: `file ${place}` },
  });
  try {
    const bytes = readFileSync(file);
    if (bytes.length > fileMiBMax * 2 ** 20) return bad(`a file of at most ${fileMiBMax} MiB`, `${bytes.length} bytes`);
    const text = decodeText(bytes);
    checkSyntax(text);
    // The library's `parse` would treat "__proto__" as a prototype. The clone turns bare objects into ordinary ones.
    const tree = parseTree(text, [], syntax);
    const content: unknown = tree && structuredClone(getNodeValue(tree));
    if (tree?.type !== 'object') return bad('a JSON object', content);
    return { type: 'ok', content: content as Record<string, unknown> };
  } catch (error) {
    if (error instanceof SyntaxProblem) return bad(error.message, error.found, `${file}, ${error.position}`);
    if (error instanceof EncodingError) return bad(encodings, 'another encoding');
    return bad('a readable JSON file', errorMessage(error));
  }
}

/** Applies the rules of a file to the JSON of a flag or variable. Returns what was expected, if they are broken. */
export function syntaxExpectedIn(text: string): string | undefined {
  try {
    checkSyntax(text);
    return undefined;
  } catch (error) {
    if (error instanceof SyntaxProblem) return error.message;
    throw error;
  }
}

/** Stops the parser, which would otherwise recover and continue. */
class SyntaxProblem extends Error {
  readonly found: string | undefined;
  readonly position: string;

  constructor({ expected, token, position }: Readonly<Record<'expected' | 'token' | 'position', string>>) {
    super(expected);
    this.found = token === '' ? undefined : showInvisible(token);
    this.position = position;
  }
}

/** Throws on the first error, and on text that is valid JSON but would lose a part of what was written. */
function checkSyntax(text: string): void {
  const namesByLevel: Set<string>[] = [];
  const at = (line: number, column: number): string => `line ${line + 1}, column ${column + 1}`;
  const fail = (expected: string, ...[offset, length, line, column]: SourceToken): never => {
    throw new SyntaxProblem({ expected, token: text.slice(offset, offset + length), position: at(line, column) });
  };
  const open = (...token: SourceToken): void => {
    if (namesByLevel.push(new Set()) > depthMax) fail(`at most ${depthMax} levels of nesting`, ...token);
  };
  const visitor: JSONVisitor = {
    onObjectBegin: open,
    onArrayBegin: open,
    onObjectEnd: () => namesByLevel.pop(),
    onArrayEnd: () => namesByLevel.pop(),
    onObjectProperty: (name, offset, length, line, column) => {
      const names = namesByLevel.at(-1);
      if (names?.has(name)) fail('each name once (merge its values, or delete one)', offset, length, line, column);
      names?.add(name);
    },
    onError: (code, ...token) => {
      const name = printParseErrorCode(code);
      const isUnit =
        name === 'InvalidSymbol' && /\d ?[a-z]$/i.test(text.slice(Math.max(0, token[0] - 2), token[0] + 1));
      fail(isUnit ? 'double quotes around a value with a unit, like "64MiB" or "10s"' : expectations[name], ...token);
    },
  };
  visit(text, visitor, syntax);
}

/** Lines and columns count from 0. */
type SourceToken = [offset: number, length: number, line: number, column: number];

/** Text pasted from a web page may contain no-break or zero-width spaces. */
function showInvisible(token: string): string {
  const hex = (character: string): string => (character.codePointAt(0) ?? 0).toString(16).toUpperCase();
  return token.replaceAll(/(?! )[\p{Z}\p{Cf}]/gu, (character) => `U+${hex(character).padStart(4, '0')}`);
}
