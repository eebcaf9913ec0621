/**
 * Runs the commands of docs/operations/deployment.md, with stand-ins for the platforms that check the files given to
 * them. The machine 10.0.0.N of the page is the address 127.0.0.N and a directory. `deploy.long.test.ts` starts
 * clusters from the `flotilla init` commands for Docker and Kubernetes.
 */
import { mkdirSync, readdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';
import { scp } from '../support/scp.ts';

const page = new ManualPage('docs/operations/deployment.md');
const config = fileURLToPath(new URL('../../../config', import.meta.url));
const deployFile = (name: string): string => readFileSync(join(config, 'deploy', name), 'utf8');
const initCommand = (text: string): string => /(?<=^|^# {3})flotilla init .*/m.exec(text)![0];
/** For attempts that start a process, which slows the nodes that they wait for. */
const sparingly = { timeout: 120_000, interval: 1000 };

let shell: PageShell;
beforeEach(async () => {
  shell = await PageShell.open();
  symlinkSync(config, join(shell.directory, 'config'));
  shell.define('sudo', '[ "$1" != -u ] || shift 2; exec "$@"');
});
afterEach(() => shell.close());

/** The command of a unit, as systemd passes it on. */
function commandOf(unit: string): string {
  return /(?<=^ExecStart=).*/m.exec(
    deployFile(unit)
      .replaceAll('\\\n', ' ')
      .replaceAll('$$', () => '$'),
  )![0];
}

/** Waits until the script's doctor finds no problem, apart from those of the machine that runs the test. */
async function expectHealthy(script: string): Promise<void> {
  await vi.waitFor(async () => {
    const output = await shell.run(script);
    expect(output).toMatch(/^ok +redundancy/m);
    expect(output).not.toMatch(/^(WARN|FAIL|skip) +(?! |disk|fsync|descriptors)/m);
  }, sparingly);
}

test('three machines with systemd get a secure cluster with a backup', async () => {
  const port = await freePortBlock([0, 100]);
  const machine = (n: number) => `machines/127.0.0.${n}`;
  shell.replace(/=10\.0\.0\.(\d)/g, `=127.0.0.$1:${port}:${port + 100}`);
  shell.replace('10.0.0.', '127.0.0.');
  shell.replace(':7001', `:${port}`);
  shell.replace(/([ =])\/(etc|var)\//g, '$1$2/');
  shell.replace(' -o flotilla', '');
  shell.define('scp', scp);
  shell.define('useradd', '');
  shell.define(
    'systemctl',
    'case $3 in *@*) unit=${3%@*}@.service ;; *) unit=$3 ;; esac; test -f etc/systemd/system/$unit',
  );

  await shell.run(page.block('Create the configuration'));
  await shell.run(page.block('Create the configuration', 1));
  for (const n of [1, 2, 3]) {
    await shell.run(`mkdir -p etc/systemd/system var/lib/flotilla-n${n}`, machine(n));
    await shell.run(page.block('Start the nodes').replaceAll('n1', `n${n}`), machine(n));
    shell.start(commandOf('flotilla@.service').replaceAll('%i', `n${n}`), machine(n));
  }
  expect(statSync(join(shell.directory, machine(1), 'etc/flotilla/n1/key.pem')).mode & 0o777).toBe(0o600);
  const bootstrap = page.block('Create the cluster').trim();
  expect(deployFile('flotilla@.service')).toContain(bootstrap);
  expect(await shell.run(bootstrap, machine(1))).toContain('has formed');

  const [, shown] = /```text\n(.*)/.exec(page.markdown)!;
  await expect.poll(() => shell.run(page.block('Connect')), sparingly).toContain(shown);
  await shell.run(page.block('Connect', 1));
  const client = new URL('../../../src/client/connect.ts', import.meta.url).href;
  const program = /```js\n(.*?)```/s.exec(page.markdown)![1]!.replace("'flotilla'", JSON.stringify(client));
  expect(await shell.run(`'${process.execPath}' --input-type=module <<'END'\n${program}END`, 'cluster')).toBe(
    'hello\n',
  );

  await shell.run(page.block('Keep a backup'));
  await shell.run(`${page.block('Keep a backup', 1)}mkdir var/lib/flotilla-archive`, machine(3));
  const unit = deployFile('flotilla-archive.service');
  const variables = [
    /(?<=^Environment=)ARCHIVE=.*/m.exec(unit)![0],
    `$(cat ${/(?<=^EnvironmentFile=-).*/m.exec(unit)![0]})`,
    'CREDENTIALS_DIRECTORY=/etc/flotilla/archive',
  ];
  const archive = shell.start(`${variables.join(' ')} ${commandOf('flotilla-archive.service')}`, machine(3));
  await expect.poll(() => archive.output()).toMatch(/^stored a base of 1 key/m);
  expect(await shell.run(page.block('Keep a backup', 2), machine(3))).toMatch(/^verified /m);

  await shell.run(page.block('Set up alerts'));
  const scrape =
    'curl -f --cacert ca.pem -H "Authorization: Bearer $(cat monitor.token)" https://10.0.0.1:7001/metrics';
  await expect.poll(() => shell.run(scrape, 'cluster'), sparingly).toMatch(/^flotilla_ready\S* 1$/m);
  await expectHealthy(page.block('Check the cluster'));
});

test('one machine gets a secure cluster with a backup', async () => {
  const port = await freePortBlock([0, 1, 2, 100, 101, 102]);
  for (const at of [0, 1, 2]) {
    shell.replace(`n${at + 1}=localhost`, `n${at + 1}=localhost:${port + at}:${port + 100 + at}`);
    shell.replace(`localhost:${7001 + at}`, `localhost:${port + at}`);
  }
  const step = (index: number) => page.block('Try it on one machine', index);
  // The script waits for its background commands, so that closing the shell ends them.
  const runUntil = async (script: string, file: string, text: string) => {
    void shell.attempt(`{\n${script}} > script.log 2>&1\nwait`);
    await expect.poll(() => shell.run(`cat script.log ${file}`), sparingly).toContain(text);
  };
  await runUntil(step(0), 'n1.log', 'has formed');
  await expect.poll(() => shell.run(step(1)), sparingly).toContain('1 node may fail');
  await runUntil(step(2), 'archive.log', 'stored a base');
  await expectHealthy(step(3));
});

test('another supervisor starts a node and creates its cluster', async () => {
  const port = await freePortBlock([0, 100]);
  await shell.run(`flotilla init --nodes n1=localhost:${port}:${port + 100} --out cluster`);
  shell.start(page.block('Other supervisors'), 'cluster');
  expect(await shell.run(page.block('Other supervisors', 1), 'cluster')).toContain('has formed');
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
