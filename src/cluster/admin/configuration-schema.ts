/** A Raft configuration in a peer message, where it has the encoding of its log entry. */
import * as v from 'valibot';
import { decodeConfiguration } from '../../core/raft/configuration.ts';
import * as field from '../../network/rpc/fields.ts';

/** Yields the bytes, if they can be decoded. */
export const encodedConfigurationSchema = v.pipe(field.bytes, v.check(isDecodable));

export const configurationSchema = v.pipe(encodedConfigurationSchema, v.transform(decodeConfiguration));

function isDecodable(bytes: Uint8Array): boolean {
  try {
    decodeConfiguration(bytes);
    return true;
  } catch {
    return false;
  }
}
