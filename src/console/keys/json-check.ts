/** Decides which values are meant to be JSON, and locates their syntax errors. */
import { printParseErrorCode, visit } from 'jsonc-parser';
import { formatCount } from '../format.ts';
import { decodeUtf8 } from './key.ts';

export interface JsonError {
  readonly offset: number;
  /** A sentence with the line, the column and the reason. */
  readonly message: string;
}

interface Value {
  readonly bytes: Uint8Array;
  readonly contentType: string;
}

export const isJsonType = (contentType: string): boolean => /^[^;]*[/+]json\s*(;|$)/i.test(contentType);

/** Whether the text starts like a JSON object or array. `[section]` and `{{name}}` do not. */
export const startsLikeJson = (text: string): boolean => /^\s*(\{\s*["}]|\[\s*([[\]{"\d-]|true|false|null))/.test(text);

/** Many programs store JSON without its content type. Without it only an object or array counts: `5` is also text. */
export function holdsJson({ bytes, contentType }: Value): boolean {
  const text = decodeUtf8(bytes);
  return text !== undefined && (isJsonType(contentType) || startsLikeJson(text)) && parses(text);
}

/** Says why `written` is not JSON, if its content type or the value that it replaces makes readers expect JSON. */
export function jsonProblem(written: Value, replaced: Value | null | undefined): string | undefined {
  if (!isJsonType(written.contentType) && !(replaced && holdsJson(replaced))) return undefined;
  const text = decodeUtf8(written.bytes);
  return text === undefined ? 'It is not UTF-8 text.' : findJsonError(text)?.message;
}

/** `JSON.parse` decides, but its errors have no position in every browser. A byte order mark is allowed. */
export function findJsonError(text: string): JsonError | undefined {
  if (parses(text)) return undefined;
  const { offset, reason } = firstError(text.replace(/^\ufeff/, ' '));
  const lines = text.slice(0, offset).split('\n');
  const column = (lines.at(-1)?.length ?? 0) + 1;
  return { offset, message: `Line ${formatCount(lines.length)}, column ${formatCount(column)}: ${reason}.` };
}

function parses(text: string): boolean {
  try {
    JSON.parse(text.replace(/^\ufeff/, ''));
    return true;
  } catch {
    return false;
  }
}

const reasons: Partial<Record<ReturnType<typeof printParseErrorCode>, string>> = {
  PropertyNameExpected: 'expected a property name in double quotes',
  ValueExpected: 'expected a value',
  ColonExpected: 'expected a colon',
  CommaExpected: 'expected a comma',
  CloseBraceExpected: 'expected a closing brace',
  CloseBracketExpected: 'expected a closing bracket',
  EndOfFileExpected: 'expected the end of the value',
  InvalidCommentToken: 'JSON has no comments',
  UnexpectedEndOfString: 'the string has no closing quote',
  UnexpectedEndOfNumber: 'the number is incomplete',
  InvalidUnicode: 'the string has an invalid \\u escape',
  InvalidEscapeCharacter: 'the string has an invalid escape',
  InvalidCharacter: 'the string has an unescaped control character',
};

function firstError(text: string): { readonly offset: number; readonly reason: string } {
  let found = { offset: 0, reason: 'the value is nested too deeply to locate the error' };
  try {
    visit(
      text,
      {
        onError: (code, offset) => {
          found = { offset, reason: reasons[printParseErrorCode(code)] ?? 'unexpected text' };
          throw new SyntaxError(found.reason);
        },
      },
      { disallowComments: true },
    );
  } catch {
    // The first error ends the parse, and so does a stack overflow.
  }
  return found;
}
