/** Unsaved edits. They stay in memory while the user visits other views, and the browser warns before losing them. */
import { useState } from 'preact/hooks';
import { remainingExpiry, type Entry, type Expiry, type Write } from '../api/keys.ts';
import { hasSessionEnded } from '../session/token.ts';
import { checkEncodable, type Key } from './key.ts';
import { defaultContentType, editableText, editedBytes, valueText, type Bytes } from './value.ts';

export interface Draft {
  /** The version that the user started from, or `null` for an absent key. */
  readonly base: Entry | null;
  /** The stored value, or an uploaded file. */
  readonly original: Bytes;
  /** The editor's content. Undefined while the value is binary. */
  readonly text: string | undefined;
  readonly contentType: string;
  /** The user entered the content type, so an upload does not replace it. */
  readonly isTypeEntered: boolean;
  /** Starts as `keep` even without a TTL, because a `touch` can add one and leave the ETag unchanged. */
  readonly expiry: Expiry['type'];
  readonly ttl: string;
}

export function draftOf(base: Entry | null): Draft {
  return {
    base,
    ...draftValue(base?.bytes ?? new Uint8Array()),
    contentType: base?.contentType ?? defaultContentType,
    isTypeEntered: false,
    expiry: 'keep',
    ttl: '',
  };
}

export function draftValue(original: Bytes): Pick<Draft, 'original' | 'text'> {
  const text = valueText(original);
  return { original, text: text && editableText(text) };
}

export function draftBytes({ original, text }: Draft): Bytes {
  return text === undefined ? original : editedBytes(original, text);
}

/** Which parts differ from the version that the user started from. */
export function changesOf(draft: Draft): Record<'value' | 'contentType' | 'expiry', boolean> {
  const start = draftOf(draft.base);
  const bytes = draftBytes(draft);
  return {
    value: bytes.length !== start.original.length || bytes.some((byte, index) => byte !== start.original[index]),
    contentType: draft.isTypeEntered || draft.contentType !== start.contentType,
    expiry: draft.expiry !== start.expiry,
  };
}

/** Applies the user's changes to a newer version, whose other parts stay. A deleted key has no parts to keep. */
export function rebase(draft: Draft, stored: Entry | null): Draft {
  if (stored === null) return draft;
  const changes = changesOf(draft);
  return {
    ...draft,
    base: stored,
    ...(!changes.value && draftValue(stored.bytes)),
    ...(!changes.contentType && { contentType: stored.contentType }),
  };
}

/**
 * The write that stores the draft's changes over `replaced`, which is undefined if the token may not read it. Throws if
 * the draft is incomplete.
 */
export function writeOf(key: Key, edited: Draft, replaced: Entry | null | undefined): Write {
  const draft = replaced ? rebase(edited, replaced) : edited;
  checkEncodable(draft.text ?? '', 'The value');
  const expected = replaced && replaced.etag;
  return {
    key,
    bytes: draftBytes(draft),
    contentType: draft.contentType.trim(),
    expiry: expiryOf(draft, replaced),
    expected,
  };
}

function expiryOf({ expiry, ttl, base }: Draft, replaced: Entry | null | undefined): Expiry {
  if (expiry === 'never') return { type: 'never' };
  // An absent key has no expiry to keep, and would otherwise come back without one.
  if (expiry === 'keep') return replaced ? { type: 'keep' } : remainingExpiry(base?.expiresAt);
  if (ttl.trim() === '') throw new Error('Enter a TTL, such as 90s, 15m or 7d.');
  return { type: 'after', ttl: ttl.trim() };
}

const drafts = new Map<string, Draft>();

window.addEventListener('beforeunload', (event) => {
  // The question would let the page outlive its token.
  if (drafts.size > 0 && !hasSessionEnded()) event.preventDefault();
});

/** The draft under this name, if there is one, and a function that replaces or discards it. */
export function useDraft(name: string): [Draft | undefined, (draft: Draft | undefined) => void] {
  const [draft, setDraft] = useState(drafts.get(name));
  const store = (next: Draft | undefined): void => {
    if (next === undefined) drafts.delete(name);
    else drafts.set(name, next);
    setDraft(next);
  };
  return [draft, store];
}
