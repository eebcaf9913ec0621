/** The streams of an embedded store reach its node, and never a proxy that the application has configured. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { all } from '../client/support/intercepted.ts';
import { replaceAgents } from '../client/support/replaced-agents.ts';

it('a host and a guest watch, back up and restore while a library replaces the agents of node:http', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-agents-'));
  const host = await open(directory, { shared: true, timeoutMs: 30_000 });
  const guest = await open(directory, { shared: true, timeoutMs: 30_000 });
  onTestFinished(async () => {
    await guest.close();
    await host.close();
    rmSync(directory, { recursive: true });
  });
  replaceAgents();
  const value = 'v'.repeat(1_000_000);
  for (const store of [host, guest]) {
    await store.set('k', value);
    await using mirror = await store.mirror('');
    expect(mirror.get('k')?.text()).toBe(value);
    const backup = await all(store.backup());
    await store.delete('k');
    expect(await store.restore(backup)).toMatchObject({ keys: 1 });
  }
});
