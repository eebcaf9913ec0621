/**
 * The limits on a single request. `KvService` enforces them. A protocol may also call these checks while it parses, to
 * refuse a request before it reads the body or to report the first of several mistakes.
 */
import { operationsMax } from '../../api/limits.ts';
import type { LimitsConfig } from '../../config/config.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import { versionsMax } from '../../core/kv/operation-head.ts';
import type { Conditions } from '../../core/kv/types.ts';
import { refusal, type Refusal } from './refusal.ts';

/** The most versions that one condition may list. The command format sets it. */
export const conditionVersionsMax = versionsMax;

export function checkKey(key: Uint8Array, keyBytesMax: number): Refusal | undefined {
  if (key.length === 0) return refusal('invalid_key', 'The key is empty. Pass a key of at least one byte.');
  if (key.length <= keyBytesMax) return undefined;
  return refusal('invalid_key', `The key has ${key.length} bytes; at most ${keyBytesMax} are allowed.`);
}

export function checkValue(value: Uint8Array, valueBytesMax: number): Refusal | undefined {
  if (value.length <= valueBytesMax) return undefined;
  return refusal('value_too_large', `The value has ${value.length} bytes; at most ${valueBytesMax} are allowed.`);
}

/** Checks the fields that the operation has, whatever its type. */
export function checkOperation(operation: Operation, limits: LimitsConfig): Refusal | undefined {
  return (
    checkKey(operation.key, limits.keyBytesMax) ??
    ('value' in operation ? checkValue(operation.value, limits.valueBytesMax) : undefined) ??
    ('conditions' in operation ? checkConditions(operation.conditions) : undefined)
  );
}

export function checkCount(items: readonly unknown[]): Refusal | undefined {
  if (items.length <= operationsMax) return undefined;
  return refusal('invalid_request', `A list has ${items.length} entries; at most ${operationsMax} are allowed.`);
}

export function checkScanLimit(limit: number, scanKeysMax: number): Refusal | undefined {
  if (limit >= 1 && limit <= scanKeysMax) return undefined;
  return refusal('invalid_request', `limit must be a whole number from 1 to ${scanKeysMax}.`);
}

function checkConditions({ match, noneMatch }: Conditions): Refusal | undefined {
  if (isEncodable(match) && isEncodable(noneMatch)) return undefined;
  return refusal('invalid_request', `A condition must list 1 to ${conditionVersionsMax} versions.`);
}

function isEncodable(versions: Conditions['match']): boolean {
  return typeof versions !== 'object' || (versions.length >= 1 && versions.length <= conditionVersionsMax);
}
