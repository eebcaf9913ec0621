/**
 * Asks before a write stores invalid JSON where readers expect JSON, or changes a key of a collection or queue. Every
 * form that writes a value uses it.
 */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Entry, Write } from '../api/keys.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Button, Note } from '../ui/parts.tsx';
import { isJsonType, jsonProblem } from './json-check.ts';
import { ownerOf } from './library-keys.ts';
import { LibraryWarning } from './library-warning.tsx';

export interface WriteGuard {
  /** Resolves with false if the user declines the write. */
  readonly allows: (write: Write, replaced: Entry | null | undefined) => Promise<boolean>;
  readonly dialog: ComponentChildren;
}

interface Question {
  readonly write: Write;
  /** Why the value is not the JSON that readers expect. */
  readonly problem: string | undefined;
  readonly resolve: (isAllowed: boolean) => void;
}

export function useWriteGuard(): WriteGuard {
  const [question, setQuestion] = useState<Question>();

  async function allows(write: Write, replaced: Entry | null | undefined): Promise<boolean> {
    const problem = jsonProblem(write, replaced);
    if (problem === undefined && ownerOf(write.key) === undefined) return true;
    const isAllowed = await new Promise<boolean>((resolve) => setQuestion({ write, problem, resolve }));
    setQuestion(undefined);
    return isAllowed;
  }

  const dialog = question && (
    <Dialog
      title={question.problem === undefined ? 'Change this key directly?' : 'Save invalid JSON?'}
      onClose={() => question.resolve(false)}
    >
      <LibraryWarning name={question.write.key} />
      {question.problem !== undefined && <InvalidJson write={question.write} problem={question.problem} />}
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

function InvalidJson({ write, problem }: { readonly write: Write; readonly problem: string }) {
  return (
    <>
      <Note tone="bad">The new value is not valid JSON. {problem}</Note>
      <p>
        {isJsonType(write.contentType) ? 'Its content type is JSON' : 'The value that it replaces is JSON'}, so programs
        that read this key may fail.
      </p>
    </>
  );
}
