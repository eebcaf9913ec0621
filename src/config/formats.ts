import { hostPortPattern, httpUrlPattern, labels as labelsCheck, nodeIdPattern } from '../api/member-fields.ts';
import type { Format } from './declaration.ts';

export const name = text('name', '1 to 64 of the characters A-Z a-z 0-9 . _ -', { pattern: nodeIdPattern });
export const host = text('host', 'a host name or address', { minLength: 1, maxLength: 255, pattern: '^[^\\s/]+$' });
export const hostPort = text('host:port', 'host:port', { pattern: hostPortPattern });
export const httpUrl = text('URL', 'a URL like http://host:7001, without a path or trailing slash', {
  pattern: httpUrlPattern,
});
/** In a configuration file, a relative path is resolved against that file's directory. */
export const file: Format = {
  reads: 'file',
  rangeText: 'file',
  expected: 'the path of a file',
  check: { type: 'string', minLength: 1, maxLength: 4096 },
};
export const labels: Format = {
  reads: 'json',
  rangeText: 'object',
  expected: 'an object with string values, like { "zone": "a" }',
  check: labelsCheck,
};

function text(rangeText: string, expected: string, check: Format['check']): Format {
  return { reads: 'text', rangeText, expected, check: { type: 'string', ...check } };
}
