/** What the signed-in token may do. Views check it before they send a request, because every refusal is audited. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { SelfBody } from '../../api/auth-schemas.ts';
import { keyFromBase64, keyFromText, keyLabel, type Key } from '../keys/key.ts';

export interface Access {
  readonly tokenId: string | null;
  readonly isAdmin: boolean;
  readonly isMonitor: boolean;
  /** The granted key prefixes. */
  readonly read: readonly Key[];
  readonly write: readonly Key[];
}

export function accessOf(self: SelfBody): Access {
  if (!self.required || self.roles.includes('admin')) {
    return { tokenId: self.id, isAdmin: true, isMonitor: true, read: [keyFromText('')], write: [keyFromText('')] };
  }
  return {
    tokenId: self.id,
    isAdmin: false,
    isMonitor: self.roles.includes('monitor'),
    read: prefixesOf(self.read, self.readBase64),
    write: prefixesOf(self.write, self.writeBase64),
  };
}

export function prefixesOf(texts: readonly string[], binary: readonly string[] = []): Key[] {
  return [...texts.map(keyFromText), ...binary.map(keyFromBase64)].sort();
}

/** Whether the grants cover this key, and so every key that starts with it. */
export function covers(grants: readonly Key[], key: Key): boolean {
  return grants.some((prefix) => key.startsWith(prefix));
}

/** Throws, with the prefixes that are granted, unless the token may read or write the key. */
export function checkGrant(access: Access, kind: 'read' | 'write', key: Key): void {
  const grants = access[kind];
  if (covers(grants, key)) return;
  if (grants.length === 0) throw new Error(`Your token may not ${kind} keys: it lacks a ${kind} grant.`);
  throw new Error(`Your token may ${kind} only keys that start with ${grants.map(keyLabel).join(' or ')}`);
}

export const AccessContext = createContext<Access>({
  tokenId: null,
  isAdmin: false,
  isMonitor: false,
  read: [],
  write: [],
});
export const useAccess = (): Access => useContext(AccessContext);
