/** Asks before a write stores invalid JSON where readers expect JSON. Every form that writes a value uses it. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Entry, Write } from '../api/keys.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, Note } from '../ui/parts.tsx';
import { isJsonType, jsonProblem } from './json-check.ts';

export interface JsonGuard {
  /** Resolves with false if the user declines the write. */
  readonly allows: (write: Write, replaced: Entry | null | undefined) => Promise<boolean>;
  readonly dialog: ComponentChildren;
}

interface Question {
  readonly problem: string;
  readonly hasJsonType: boolean;
  readonly resolve: (isAllowed: boolean) => void;
}

export function useJsonGuard(): JsonGuard {
  const [question, setQuestion] = useState<Question>();

  async function allows(write: Write, replaced: Entry | null | undefined): Promise<boolean> {
    const problem = jsonProblem(write, replaced);
    if (problem === undefined) return true;
    const hasJsonType = isJsonType(write.contentType);
    const isAllowed = await new Promise<boolean>((resolve) => setQuestion({ problem, hasJsonType, resolve }));
    setQuestion(undefined);
    return isAllowed;
  }

  const dialog = question && (
    <Dialog title="Save invalid JSON?" onClose={() => question.resolve(false)}>
      <Note tone="bad">The new value is not valid JSON. {question.problem}</Note>
      <p>
        {question.hasJsonType ? 'Its content type is JSON' : 'The value that it replaces is JSON'}, so programs that
        read this key may fail.
      </p>
      <div class="row end">
        <Button onClick={() => question.resolve(false)}>Keep editing</Button>
        <Button kind="danger" onClick={() => question.resolve(true)}>
          Save anyway
        </Button>
      </div>
    </Dialog>
  );
  return { allows, dialog };
}
