/** Faults that corrupt or wipe a node's data directory, while it is stopped or running. */
import {
  closeSync,
  copyFileSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../simulator/random.ts';
import type { TestNode } from '../../../src/testing/cluster.ts';
import type { FaultMaker } from './fault.ts';
import type { Rig } from './rig.ts';

const rollBackMs = 300;

export const fileFaults = {
  'damaged file': async (rig, random) => {
    const victim = random.pick(rig.nodes);
    let description = victim.nodeId;
    return {
      get description() {
        return description;
      },
      lastsMs: random.magnitude(20, 300),
      begin: async () => {
        rig.expectCorruption();
        const isRollBack = random.chance(0.2);
        const old = `${victim.dataDir}.before`;
        let file = '';
        if (isRollBack) {
          file = retryIfDeleted(() => {
            const chosen = random.pick(filesOf(victim));
            copyFileSync(chosen, old);
            return chosen;
          });
          await delay(rollBackMs);
        }
        await rig.kill([victim], random.chance(0.5) ? 'SIGKILL' : 'SIGTERM');
        if (isRollBack) {
          // The file may have been deleted meanwhile, in which case an obsolete file reappears.
          copyFileSync(old, file);
          rmSync(old);
          description = `${victim.nodeId}: ${nameIn(victim, file)} rolled back by ${rollBackMs} ms`;
        } else description = `${victim.nodeId}: ${corrupt(victim, random.pick(filesOf(victim)), random)}`;
      },
      end: async () => {
        await rig.restart([victim]);
        await awaitRecovery(rig, victim);
      },
    };
  },
  'damage while running': async (rig, random) => {
    const victim = random.pick(rig.nodes);
    let description = victim.nodeId;
    return {
      get description() {
        return description;
      },
      lastsMs: random.magnitude(300, 2000),
      begin: async () => {
        rig.expectCorruption();
        description = `${victim.nodeId}: ${retryIfDeleted(() => corrupt(victim, random.pick(filesOf(victim)), random))}`;
      },
      end: async () => {
        // The corruption may have killed it, for example by truncating a table that it had mapped.
        if (victim.state === 'running') await rig.kill([victim], 'SIGTERM');
        else await rig.closeProxies([victim]);
        await rig.restart([victim]);
        await awaitRecovery(rig, victim);
      },
    };
  },
  'emptied disk': async (rig, random) => {
    const victim = random.pick(rig.nodes);
    return {
      description: victim.nodeId,
      lastsMs: random.magnitude(20, 1000),
      begin: async () => {
        rig.expectCorruption();
        await rig.kill([victim]);
        rmSync(victim.dataDir, { recursive: true });
      },
      end: async () => {
        await rig.restart([victim]);
        await awaitRecovery(rig, victim);
      },
    };
  },
  'kill while filled': async (rig, random) => {
    const victim = random.pick(rig.nodes);
    const kills = random.whole(1, 3);
    return {
      description: `${victim.nodeId}, ${kills} times`,
      lastsMs: random.magnitude(20, 300),
      begin: async () => {
        rig.expectCorruption();
        await rig.kill([victim]);
        rmSync(victim.dataDir, { recursive: true });
        for (let killed = 0; killed < kills; killed += 1) {
          // Kill it at a random point of rejoining, receiving snapshots or installing them.
          const started = rig.restart([victim]).catch(() => undefined);
          await delay(random.magnitude(200, 4000));
          await rig.kill([victim]);
          await started;
        }
      },
      end: async () => {
        await rig.restart([victim]);
        await awaitRecovery(rig, victim);
      },
    };
  },
} satisfies Record<string, FaultMaker>;

/** Retries if the chosen file has vanished, because LevelDB deletes files all the time. */
function retryIfDeleted<T>(attempt: () => T): T {
  for (;;) {
    try {
      return attempt();
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
    }
  }
}

/** Corrupts the file and describes how. An empty file can only be removed. */
function corrupt(node: TestNode, file: string, random: Random): string {
  const name = nameIn(node, file);
  const { size } = statSync(file);
  const kind = random.pick(['flip', 'flip', 'run', 'cut', 'remove'] as const);
  if (kind === 'remove') {
    rmSync(file);
    return `${name} removed`;
  }
  if (size === 0) return `${name} unchanged (empty file)`;
  const at = random.whole(0, size - 1);
  if (kind === 'cut') {
    truncateSync(file, at);
    return `${name} truncated from ${size} to ${at} bytes`;
  }
  const length = kind === 'flip' ? 1 : Math.min(size - at, Math.round(random.magnitude(2, 4096)));
  const bytes = Buffer.alloc(length);
  const descriptor = openSync(file, 'r+');
  try {
    readSync(descriptor, bytes, 0, length, at);
    if (kind === 'flip') bytes[0] = (bytes[0] ?? 0) ^ (1 << random.whole(0, 7));
    else bytes.fill(random.chance(0.5) ? 0 : 0xff);
    writeSync(descriptor, bytes, 0, length, at);
  } finally {
    closeSync(descriptor);
  }
  return kind === 'flip'
    ? `one bit of ${name} flipped at offset ${at} of ${size}`
    : `${length} bytes of ${name} overwritten at offset ${at} of ${size}`;
}

/** All files except lock files. */
function filesOf({ dataDir }: TestNode): readonly string[] {
  return readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .map((name) => join(dataDir, name))
    .filter((file) => basename(file) !== 'LOCK' && statSync(file, { throwIfNoEntry: false })?.isFile() === true);
}

function nameIn({ dataDir }: TestNode, file: string): string {
  return file.slice(dataDir.length + 1);
}

/** Waits for the node to recover, and deletes its quarantined directories so that they do not fill the disk. */
async function awaitRecovery(rig: Rig, node: TestNode): Promise<void> {
  await rig.ready(node);
  for (const directory of rig.quarantinedDirectories(node)) rmSync(directory, { recursive: true });
}
