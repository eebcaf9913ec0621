/** Renders the status of queues in the Prometheus text format. */
import type { QueueStatus } from './jobs/records.ts';

/** A name needs no escaping: it has only letters, digits and `_.:-`. */
export function metricsText(queues: readonly QueueStatus[]): string {
  const jobs = queues.flatMap(({ name, counts }) =>
    Object.entries(counts).map(([state, count]) => `{queue="${name}",state="${state}"} ${count}`),
  );
  const waits = queues.map(({ name, oldestWaitMs = 0 }) => `{queue="${name}"} ${oldestWaitMs / 1000}`);
  const pauses = queues.map(({ name, paused }) => `{queue="${name}"} ${Number(paused)}`);
  return [
    gauge('flotilla_queue_jobs', 'Jobs by state.', jobs),
    gauge('flotilla_queue_oldest_wait_seconds', 'How long the oldest job that could start has been due.', waits),
    gauge('flotilla_queue_paused', '1 while the queue is paused.', pauses),
  ].join('');
}

function gauge(name: string, help: string, samples: readonly string[]): string {
  const lines = [`# HELP ${name} ${help}`, `# TYPE ${name} gauge`, ...samples.map((sample) => name + sample)];
  return `${lines.join('\n')}\n`;
}
