/** Lists the schedules of a queue, and removes them. */
import { useState } from 'preact/hooks';
import { asText } from '../../libraries/queue/jobs/job-text.ts';
import type { ScheduleInfo } from '../../libraries/queue/jobs/records.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatDuration } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText } from '../keys/key.ts';
import type { QueueName } from '../route.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { Button, Empty, Panel, Table } from '../ui/parts.tsx';
import { JobTime } from './queue-parts.tsx';
import { adminOf } from './queues.ts';

interface SchedulesPanelProps {
  readonly queue: QueueName;
  readonly schedules: readonly ScheduleInfo[] | undefined;
  readonly canWrite: boolean;
  readonly onChange: () => void;
}

export function SchedulesPanel({ queue, schedules, canWrite, onChange }: SchedulesPanelProps) {
  const [removing, setRemoving] = useState<string>();
  return (
    <Panel title="Schedules">
      {schedules?.length ? (
        <Table label="Schedules" columns={['Name', 'Repeats', ['Next', 'number'], canWrite && 'Actions']}>
          {schedules.map(({ name, cron, timeZone, everyMs, nextAt }) => (
            <tr key={name}>
              <th scope="row">
                <KeyName name={keyFromText(name)} />
              </th>
              <td>
                {everyMs === undefined ? (
                  <>
                    <code class="nowrap">{asText(cron)}</code> <span class="muted">{asText(timeZone)}</span>
                  </>
                ) : (
                  `every ${formatDuration(everyMs)}`
                )}
              </td>
              <td class="number">
                <JobTime at={nextAt} />
              </td>
              {canWrite && (
                <td class="actions">
                  <Button kind="small" label={`Unschedule ${name}`} onClick={() => setRemoving(name)}>
                    Unschedule…
                  </Button>
                </td>
              )}
            </tr>
          ))}
        </Table>
      ) : (
        <Empty>{schedules ? 'No schedules' : <Loading />}</Empty>
      )}
      {removing !== undefined && (
        <FormDialog
          title="Remove this schedule?"
          submit="Unschedule"
          isDestructive
          onSubmit={() => adminOf(queue).unschedule(removing).then(onChange)}
          onClose={() => setRemoving(undefined)}
        >
          <p>
            <KeyName name={keyFromText(removing)} />
          </p>
          <p>
            Its next job is deleted, and a running one finishes. The schedule returns if the application sets it again,
            as many do when they start.
          </p>
        </FormDialog>
      )}
    </Panel>
  );
}
