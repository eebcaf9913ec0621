/**
 * Runs the commands of docs/operations/deployment.md, with stand-ins for the platforms that check the files given to
 * them. `deploy.long.test.ts` starts clusters from the same `flotilla init` commands.
 */
import { mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const page = new ManualPage('docs/operations/deployment.md');
const config = fileURLToPath(new URL('../../../config', import.meta.url));
const deployFile = (name: string): string => readFileSync(join(config, 'deploy', name), 'utf8');
const initCommand = (text: string): string => /(?<=^|^# {3})flotilla init .*/m.exec(text)![0];

let shell: PageShell;
beforeEach(async () => {
  shell = await PageShell.open();
  symlinkSync(config, join(shell.directory, 'config'));
  shell.define('sudo', 'exec "$@"');
});
afterEach(() => shell.close());

test('systemd finds the unit, and the unit its configuration', async () => {
  mkdirSync(join(shell.directory, 'etc/systemd/system'), { recursive: true });
  shell.replace(' /etc/', ' etc/');
  shell.replace(' -o flotilla', '');
  shell.define('useradd', '');
  shell.define('systemctl', 'test -f "etc/systemd/system/${3%@*}@.service"');
  await shell.run('flotilla init --nodes n1=localhost --out cluster; mv cluster/n1 .');
  await shell.run(page.block('systemd'));
  const flags = /^ExecStart=flotilla start (.*)/m.exec(deployFile('flotilla@.service'))![1]!.replaceAll('%i', 'n1');
  const bootstrap = page.block('systemd', 1).trim();
  expect(deployFile('flotilla@.service')).toContain(bootstrap);
  expect(flags).toContain(/--data .*/.exec(bootstrap)![0]);
  expect(await shell.run(`flotilla config ${flags}`)).toMatch(/^nodeId +"n1"/m);
  expect(statSync(join(shell.directory, 'etc/flotilla/n1/key.pem')).mode & 0o777).toBe(0o600);
});

test('Docker gets the directories that the Compose file mounts', async () => {
  shell.define('chown', 'shift 2; ls -d "$@" > owned');
  shell.define('docker', 'test -f "$3"');
  const script = page.block('Docker');
  await shell.run(script);
  const compose = deployFile('compose.yaml');
  expect(initCommand(script)).toBe(initCommand(compose));
  expect((await shell.run('cat owned')).trim().split('\n')).toEqual(compose.match(/cluster\/\w+(?=:)/g));
});

test('Kubernetes gets the Secrets that the manifest requires', async () => {
  mkdirSync(join(shell.directory, 'secrets'));
  shell.define('kubectl', 'if [ "$3" = create ]; then cp "$8/config.json" "secrets/$6"; fi');
  shell.define('helm', 'test -f "$5/Chart.yaml"');
  shell.replace('registry.example.com/', '');
  const script = new ManualPage('docs/operations/kubernetes.md').block('Install');
  await shell.run(script);
  const manifest = deployFile('kubernetes.yaml');
  expect(initCommand(script)).toBe(initCommand(manifest));
  expect(readdirSync(join(shell.directory, 'secrets')).sort()).toEqual(
    manifest.match(/(?<=secretName: )[\w-]+(?!.*optional)/g),
  );
});

test('every shell block of the page has run', () => {
  expect(page.unused()).toEqual([]);
});
