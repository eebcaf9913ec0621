/** The input for a text value. It highlights and validates JSON as the user types. */
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { Button } from '../ui/parts.tsx';
import { createCodeEditor, type CodeEditor } from './code-mirror.ts';
import { findJsonError } from './json-check.ts';

interface ValueFieldProps {
  readonly text: string;
  readonly isJson: boolean;
  readonly readOnly: boolean;
  readonly onText: (text: string) => void;
}

export function ValueField({ text, isJson, readOnly, onText }: ValueFieldProps) {
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<CodeEditor | undefined>(undefined);
  const latestOnText = useRef(onText);
  latestOnText.current = onText;
  const error = useMemo(() => (isJson ? findJsonError(text) : undefined), [text, isJson]);
  useLayoutEffect(() => {
    if (host.current === null) return undefined;
    editor.current = createCodeEditor(host.current, 'Value', (next) => latestOnText.current(next));
    return editor.current.destroy;
  }, []);
  useLayoutEffect(
    () => editor.current?.show({ text, isJson, readOnly, errorOffset: error?.offset }),
    [text, isJson, readOnly],
  );

  function goTo(offset: number): void {
    editor.current?.moveCursorTo(offset);
    editor.current?.focus();
  }

  return (
    <div class="field">
      <span class="label" onClick={() => editor.current?.focus()}>
        Value
      </span>
      <div class="code-editor" ref={host} />
      <div class="row json-status">
        {/* Only the verdict is announced, because the position changes with every keystroke. */}
        <small class={error ? 'bad' : 'good'}>
          <span role="status">{isJson && (error ? 'Not valid JSON.' : 'Valid JSON')}</span> {error?.message}
        </small>
        {error && (
          <Button kind="small" onClick={() => goTo(error.offset)}>
            Go to error
          </Button>
        )}
      </div>
    </div>
  );
}
