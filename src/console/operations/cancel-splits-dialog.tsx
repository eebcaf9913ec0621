/** Shows what cancelling would do, and cancels only once the user has seen it. */
import { useEffect, useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { requestJson } from '../api/http.ts';
import type { Plan } from '../api/types.ts';
import { plural, sentence } from '../format.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { ErrorNote, Note } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';

interface CancelSplitsProps {
  /** Undefined for all splits. */
  readonly split: { readonly partition: number; readonly child: number } | undefined;
  readonly onCancelled: (message: string) => void;
  readonly onClose: () => void;
}

export function CancelSplitsDialog({ split, onCancelled, onClose }: CancelSplitsProps) {
  // The parent may have begun another split by the time the user confirms. So the request names the child.
  const selection = split === undefined ? '' : `&partition=${split.child}`;
  const send = async (isDryRun: boolean): Promise<Plan> => {
    const path = `/v1/cluster/splits/cancel?dry_run=${isDryRun}${selection}`;
    return (await requestJson<ResponseBody<'plan'>>(path, { method: 'POST' })).plan;
  };
  const [plan, setPlan] = useState<Plan>();
  const dryRun = useAction();
  useEffect(() => dryRun.run(async () => setPlan(await send(true))), []);

  async function cancel(): Promise<void> {
    const done = await send(false);
    onCancelled([`Cancelled ${scopeOf(done)}.`, ...done.risks.map(sentence)].join(' '));
  }

  return (
    <FormDialog
      title={split === undefined ? 'Cancel all splits' : `Cancel the split of partition ${split.partition}`}
      submit={plan && (split === undefined ? 'Cancel all splits' : 'Cancel the split')}
      dismiss="Keep splitting"
      isDestructive
      onSubmit={cancel}
      onClose={onClose}
    >
      <p class="muted">Every key stays in its present partition, and the copies made so far are deleted.</p>
      <ErrorNote error={dryRun.error} />
      <p role="status">{dryRun.error === undefined && (plan ? `This cancels ${scopeOf(plan)}.` : 'Planning…')}</p>
      {plan?.risks.map((risk) => (
        <Note key={risk} tone="warn">
          {sentence(risk)}
        </Note>
      ))}
    </FormDialog>
  );
}

function scopeOf({ splits = [] }: Plan): string {
  if (splits.length === 0) return 'the splits that have not begun';
  return `${plural(splits.length, 'running split')}, and any that have not begun`;
}
