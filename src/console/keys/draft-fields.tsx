/** The editor's inputs: the value, its content type and its expiry. */
import { useMemo, useRef } from 'preact/hooks';
import { formatBytes } from '../format.ts';
import { download } from '../ui/download.ts';
import { Button, ErrorNote, Field, Select } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { draftBytes, draftValue, type Draft } from './drafts.ts';
import { ValuePreview } from './entry-parts.tsx';
import { holdsJson, isJsonType, startsLikeJson } from './json-check.ts';
import { formatJson } from './json-format.ts';
import { folderOf, keyAfter, keyText, slash, type Key } from './key.ts';
import { ValueField } from './value-field.tsx';
import { lineBreakOf } from './value.ts';

interface DraftFieldsProps {
  readonly name: Key;
  readonly draft: Draft;
  readonly canWrite: boolean;
  /** Input during a save would be lost when the saved version replaces the draft. */
  readonly isSaving: boolean;
  readonly onChange: (draft: Draft) => void;
}

/** The highest value of `limits.valueBytesMax`. The node checks the configured one. */
const uploadBytesMax = 64 * 1024 * 1024;

export function DraftFields({ name, draft, canWrite, isSaving, onChange }: DraftFieldsProps) {
  const { text, original, base } = draft;
  const picker = useRef<HTMLInputElement>(null);
  const tool = useAction();
  const readOnly = !canWrite || isSaving;
  const replacesJson = useMemo(() => base !== null && holdsJson(base), [base]);
  const lineBreak = useMemo(() => lineBreakOf(original), [original]);
  const edit = (change: Partial<Draft>): void => onChange({ ...draft, ...change });

  async function upload(input: HTMLInputElement): Promise<void> {
    const file = input.files?.[0];
    // Otherwise choosing the same file again would fire no event.
    input.value = '';
    if (file === undefined) return;
    if (file.size > uploadBytesMax)
      throw new Error(`The file has ${formatBytes(file.size)}, more than a value can hold.`);
    // The browser knows a file's type only by its extension.
    const contentType = draft.isTypeEntered ? draft.contentType : file.type || (base?.contentType ?? '');
    edit({ ...draftValue(new Uint8Array(await file.arrayBuffer())), contentType });
  }

  return (
    <>
      {text === undefined ? (
        <div class="field">
          <span class="label">Binary value, {formatBytes(original.length)}</span>
          <ValuePreview label="Binary value" bytes={original} />
        </div>
      ) : (
        <ValueField
          text={text}
          isJson={replacesJson || isJsonType(draft.contentType) || startsLikeJson(text)}
          readOnly={readOnly}
          onText={(next) => edit({ text: next })}
        />
      )}
      <div class="row">
        {canWrite && text !== undefined && (
          <Button kind="small" onClick={() => tool.run(() => edit({ text: formatJson(text) }))}>
            Format JSON
          </Button>
        )}
        {canWrite && text === undefined && (
          <Button kind="small" onClick={() => edit(draftValue(new Uint8Array()))}>
            Replace with text
          </Button>
        )}
        {canWrite && (
          <Button kind="small" onClick={() => picker.current?.click()}>
            Upload…
          </Button>
        )}
        <Button
          kind="small"
          onClick={() => download(draftBytes(draft), keyText(keyAfter(name, folderOf(name, slash))) || 'value')}
        >
          Download
        </Button>
        {canWrite && text?.includes('\n') && <small class="muted">Line breaks are saved as {lineBreak}.</small>}
        <input
          type="file"
          hidden
          ref={picker}
          onChange={({ currentTarget }) => tool.run(() => upload(currentTarget))}
        />
      </div>
      <ErrorNote error={tool.error} />
      {canWrite && (
        <div class="fields">
          <Field
            label="Content type"
            value={draft.contentType}
            placeholder="none"
            readOnly={readOnly}
            onText={(contentType) => edit({ contentType, isTypeEntered: true })}
          />
          <Select
            label="Expiry"
            value={draft.expiry}
            options={[
              ['keep', base === null ? 'Never' : 'Keep the current expiry'],
              ...(base === null ? [] : [['never', 'Never'] as const]),
              ['after', 'After a TTL'],
            ]}
            onSelect={(expiry) => edit({ expiry })}
          />
          {draft.expiry === 'after' && (
            <Field
              label="TTL"
              value={draft.ttl}
              placeholder="90s, 15m, 7d"
              readOnly={readOnly}
              onText={(ttl) => edit({ ttl })}
            />
          )}
        </div>
      )}
    </>
  );
}
