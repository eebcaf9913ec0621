/** Runs the built program from a shell, which can redirect it, limit it and pass it any bytes. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { program, type Finished } from './program.ts';

/** Gives the calling file a node and a working directory. Scripts call the program as `flotilla`. */
export class Shell {
  store!: Store;
  directory!: string;
  environment!: NodeJS.ProcessEnv;

  constructor() {
    let cluster: TestCluster;
    beforeAll(async () => {
      cluster = await startCluster({ nodes: 1, partitions: 1 });
      const { url } = cluster.nodes[0]!;
      this.store = connect(url, { timeoutMs: 30_000 });
      this.directory = mkdtempSync(join(tmpdir(), 'flotilla-shell-'));
      this.environment = { PATH: process.env['PATH'], FLOTILLA_SERVER: url, NODE: process.execPath, PROGRAM: program };
    });
    afterAll(async () => {
      await Promise.all([this.store.close(), cluster.close()]);
      rmSync(this.directory, { recursive: true });
    });
  }

  /** `flotilla` replaces the shell, so it comes last, or in a pipeline. */
  run(script: string): Promise<Finished> {
    const words = ['-c', `flotilla() { exec "$NODE" "$PROGRAM" "$@"; }; ${script}`];
    return new Promise((resolve) => {
      const child = execFile('sh', words, { cwd: this.directory, env: this.environment }, (_, stdout, stderr) =>
        resolve({ code: child.exitCode, stdout, stderr }),
      );
    });
  }
}
