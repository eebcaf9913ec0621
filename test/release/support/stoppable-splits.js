/** A copy of a build whose splits wait before a chosen step. The code that stores data is unchanged. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { patchableCopy } from './builds.js';
import { until } from './record-level-2.js';

export function stoppableSplits(build, directory) {
  const copy = patchableCopy(build, directory);
  const file = join(directory, 'split-journal');
  writeFileSync(file, '');
  appendFileSync(
    join(copy, 'dist/cluster/split/split-host.js'),
    `
    import { Copy } from './copy.js';
    import { patchSplits } from ${JSON.stringify(import.meta.url)};
    patchSplits({ Parent, Copy, SplitHost }, ${JSON.stringify(file)});`,
  );
  return {
    build: copy,
    /** Resolves when the partition's split waits before `step`. */
    runUntil(partition, step) {
      const journal = journalOf(file, partition);
      journal.add('stop', step);
      return until(() => journal.steps('waiting').includes(step));
    },
    resume: (partition) => journalOf(file, partition).add('stop', 'nowhere'),
  };
}

/** Runs in each node. */
export function patchSplits({ Parent, Copy, SplitHost }, file) {
  const { propose, send, sendAll } = Parent.prototype;
  const { approach } = Copy.prototype;
  const { status } = SplitHost.prototype;
  const parentsByChild = new Map();

  async function reach({ leadership }, name) {
    const journal = journalOf(file, leadership.partition);
    if (journal.steps('stop').length === 0) return;
    const step = journal.steps('passed').includes(name) ? `second ${name}` : name;
    const isStopped = () => journal.steps('stop').at(-1) === step;
    if (isStopped()) journal.add('waiting', step);
    while (isStopped()) {
      await sleep(200);
      leadership.check();
    }
    journal.add('passed', name);
  }

  Parent.prototype.propose = async function (step) {
    // A small partition then needs several rounds, between which its split can stop.
    this.ports.limits.pagesPerRead = 1;
    await reach(this, step.step);
    return propose.call(this, step);
  };
  Parent.prototype.send = async function (child, step) {
    parentsByChild.set(child, this);
    await reach(this, step.step);
    return send.call(this, child, step);
  };
  Parent.prototype.sendAll = async function (child, steps) {
    await reach(this, steps[0].step);
    return sendAll.call(this, child, steps);
  };
  // This is the last call before writes are paused for `narrow`.
  Copy.prototype.approach = async function () {
    await reach(parentsByChild.get(this.child.partition), 'narrow');
    return approach.call(this);
  };
  // The last step is the controller's, which records that the split is done.
  SplitHost.prototype.status = async function (record, deadlineAt) {
    const reported = await status.call(this, record, deadlineAt);
    const journal = journalOf(file, record.parent);
    if (reported.phase !== 'done' || journal.steps('stop').at(-1) !== 'done') return reported;
    journal.add('waiting', 'done');
    return { ...reported, phase: 'prune' };
  };
}

/** The recorder and the nodes share one file, so that a new leader stops where the last one did. */
function journalOf(file, partition) {
  return {
    add: (kind, step) => appendFileSync(file, `${partition} ${kind} ${step}\n`),
    steps: (kind) => readFileSync(file, 'utf8').match(new RegExp(`(?<=^${partition} ${kind} ).+`, 'gm')) ?? [],
  };
}
