/**
 * Pins the bytes of peer messages, and how each decoder treats a message with one wrong part. Released nodes exchange
 * these messages, so regenerate `peer-codecs.txt` only for a new message or field.
 */
import { decode } from '@msgpack/msgpack';
import { expect, test } from 'vitest';
import { isFields } from '../../../src/base/shapes.ts';
import { encodePayload } from '../../../src/network/transport/payloads.ts';
import { leaderSamples } from './leader-samples.ts';
import { nodeSamples } from './node-samples.ts';
import { samples } from './peer-samples.ts';

const wrongValues = {
  missing: undefined,
  null: null,
  '-1': -1,
  text: '?',
  long: '?'.repeat(600),
  list: [true],
  map: {},
};

/** Each copy of `value` with one part replaced by `wrong`, by the path of that part. */
function* damaged(value: unknown, wrong: unknown, path = '$'): Generator<readonly [string, unknown]> {
  yield [path, wrong];
  if (!isFields(value) && !Array.isArray(value)) return;
  for (const [name, part] of Object.entries(value)) {
    for (const [at, changed] of damaged(part, wrong, `${path}.${name}`)) {
      yield [at, Object.assign(Array.isArray(value) ? [...(value as unknown[])] : { ...value }, { [name]: changed })];
    }
  }
}

test('peer messages keep their bytes, and their decoders accept the same wrong parts', async () => {
  const lines = [...samples, ...nodeSamples, ...leaderSamples].flatMap(
    ({ name, message, encode, decode: decodeMessage }) => {
      const bytes = Buffer.from(encodePayload(encode(message)));
      const payload = decode(bytes);
      expect(decodeMessage(payload), name).toEqual(message);
      const accepted = new Map<string, string[]>();
      for (const [kind, wrong] of Object.entries(wrongValues)) {
        for (const [path, changed] of damaged(payload, wrong)) {
          const decoded = decodeMessage(changed);
          if (decoded === undefined) continue;
          const isCut = kind === 'long' && !JSON.stringify(decoded).includes(wrongValues.long);
          accepted.set(path, [...(accepted.get(path) ?? []), isCut ? 'long (not kept)' : kind]);
        }
      }
      return [
        `${name} ${bytes.toString('base64')}`,
        ...Array.from(accepted, ([path, kinds]) => `  ${path}: ${kinds.join(', ')}`),
      ];
    },
  );
  await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('peer-codecs.txt');
});
