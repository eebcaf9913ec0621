/**
 * `flotilla import` of a tree. It compares the tree with the prefix, checks the changes against the token and the
 * cluster's limits, asks before it deletes, and commits. A dry run takes the same steps up to the question.
 */
import { FlotillaError, type Store } from '../../../client/connect.ts';
import type { ClusterCheck } from '../../../libraries/import-export/cluster-check.ts';
import { InputError, quoted } from '../../../libraries/import-export/input-error.ts';
import { printLines, printNotice, type ClientFlags } from '../../session/session.ts';
import { formatCount, ProgressBar } from '../../terminal/progress.ts';
import { countOf } from '../../terminal/report.ts';
import { askToPrune } from '../prune-run.ts';
import type { Tree } from '../tree/tree.ts';
import { checkBytes, checkCounts, commitInParts, commitWhole } from './commit.ts';
import { changeLine, planInJson, summaryLine } from './plan-lines.ts';
import { makePlan, type Plan, type PlanOptions } from './plan.ts';

export interface DeployFlags extends ClientFlags, PlanOptions {
  readonly yes?: boolean;
  /** False with `--no-atomic`. */
  readonly atomic?: boolean;
}

/** Throws an `InputError` only before it has changed anything. */
export async function deploy(store: Store, cluster: ClusterCheck, tree: Tree, flags: DeployFlags): Promise<void> {
  checkScope(tree, flags);
  const plan = await makePlan(store, tree, flags);
  if (flags.dryRun === true) {
    await show(tree, plan, flags);
    return checkDryRun(store, cluster, plan, flags);
  }
  const denial = firstDenial(cluster, plan);
  if (denial !== undefined) {
    const detail = `${denial.message} Nothing was changed.`;
    throw new FlotillaError({ code: 'forbidden', detail, outcome: 'not_applied', retryable: false });
  }
  if (flags.atomic !== false) checkCounts(plan);
  await checkEachSize(cluster);
  if (flags.yes !== true && !(await confirmDeletes(plan, flags))) return;
  await show(tree, await commit(store, tree, plan, flags), flags);
}

function checkScope({ leaves, format }: Tree, { into, prune }: DeployFlags): void {
  // The rule is that of a namespace.
  if (/[\p{L}\p{M}\p{N}]$/u.test(into)) {
    throw new InputError(
      `The prefix ${quoted(into)} would also cover the keys of ${quoted(`${into}2`)}. ` +
        `End it with a separator, as in --into ${quoted(`${into}/`)}.`,
    );
  }
  if (leaves.size > 0) return;
  // Safety: this is what a failed template or a volume that is not mounted leaves.
  if (prune === true) {
    throw new InputError(
      `It has no keys, so --prune would delete all under ${quoted(into)}. If that is meant, use "flotilla del --prefix".`,
    );
  }
  if (format === 'directory')
    throw new InputError('The directory has no files. Check its path, and that it is mounted.');
}

/** Also passes each change to `cluster`, for `checkEachSize`. */
function firstDenial(cluster: ClusterCheck, { changes }: Plan): InputError | undefined {
  for (const { key, leaf } of changes) {
    const denial = cluster.add({ key, value: Buffer.alloc(0), ...leaf });
    if (denial !== undefined) return denial;
  }
  return undefined;
}

async function checkEachSize(cluster: ClusterCheck): Promise<void> {
  const [problem] = await cluster.oversized();
  if (problem !== undefined) throw problem;
}

/** A token that may only read can still preview a deployment, as the review of a change needs. */
async function checkDryRun(store: Store, cluster: ClusterCheck, plan: Plan, { atomic }: DeployFlags): Promise<void> {
  if (atomic !== false) checkCounts(plan);
  const denial = firstDenial(cluster, plan);
  if (denial !== undefined) return printNotice(`${denial.message} So the cluster's size limits were not checked.`);
  await checkEachSize(cluster);
  if (atomic !== false) await checkBytes(store, plan);
}

async function confirmDeletes({ changes }: Plan, flags: DeployFlags): Promise<boolean> {
  const deletes = changes.filter(({ action }) => action === 'delete');
  if (deletes.length === 0) return true;
  process.stderr.write(deletes.map((change) => `${changeLine(change, flags)}\n`).join(''));
  const writes = countOf(changes.length - deletes.length, 'key');
  return askToPrune(`Under ${quoted(flags.into)}, this writes ${writes} and deletes ${formatCount(deletes.length)}.`);
}

async function commit(store: Store, tree: Tree, plan: Plan, flags: DeployFlags): Promise<Plan> {
  const total = plan.changes.length;
  if (flags.atomic !== false) {
    return commitWhole(store, plan, () => makePlan(store, tree, flags)).catch((error: unknown) => {
      if (error instanceof FlotillaError && error.outcome === 'unknown') {
        printNotice('Either all of the changes were made, or none. It is safe to run the import again.');
      }
      throw error;
    });
  }
  const progress = new ProgressBar({ label: 'Importing', unit: 'keys', total });
  let done = 0;
  const onDone = (count: number): void => {
    done += count;
    progress.add(count);
  };
  try {
    await commitInParts(store, plan, onDone).finally(() => progress.clear());
    return plan;
  } catch (error) {
    const made = `at least ${formatCount(done)} of ${countOf(total, 'change')}`;
    printNotice(`The import stopped after ${made}. It is safe to run it again.`);
    throw error;
  }
}

async function show({ format }: Tree, plan: Plan, flags: DeployFlags): Promise<void> {
  if (flags.json === true) await printLines(flags, { format, ...planInJson(plan, flags) }, []);
  else
    await printLines(flags, {}, [...plan.changes.map((change) => changeLine(change, flags)), summaryLine(plan, flags)]);
}
