/**
 * `npm run manifests`: generates the plain Kubernetes manifests from the Helm chart, and the chart's copy of the alerts,
 * because Helm reads no file outside a chart. With `--check`, it writes nothing and fails if a file is outdated.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const deploy = fileURLToPath(new URL('../deploy', import.meta.url));
const marker = '# The rest is generated from helm/ by `npm run manifests`.\n';
const values = 'archive.enabled=true,archive.url=s3://backups/flotilla,backup.enabled=true';
const helmLabels = /^ +(helm\.sh\/chart|app\.kubernetes\.io\/managed-by): .*\n/gm;
const templatesOf = {
  'kubernetes.yaml': ['network', 'nodes'],
  'kubernetes-archive.yaml': ['archive'],
  'kubernetes-backup.yaml': ['backup'],
};

const alertsNotice = '# Copied from config/deploy/prometheus-alerts.yaml by `npm run manifests`.\n';
update('helm/files/prometheus-alerts.yaml', alertsNotice + read('prometheus-alerts.yaml'));
for (const [name, templates] of Object.entries(templatesOf)) {
  const [header] = read(name).split(marker);
  update(name, `${header}${marker}${templates.flatMap(render).join('\n---\n')}\n`);
}

/**
 * @param {string} template
 * @returns {string[]} Its documents.
 */
function render(template) {
  const words = ['template', 'flotilla', './helm', '--set', values, '--show-only', `templates/${template}.yaml`];
  const output = execFileSync('helm', words, { cwd: deploy, encoding: 'utf8' });
  const [, ...documents] = output.split(/^---\n# Source: .*\n/m);
  return documents.map((text) => text.replaceAll(helmLabels, '').trim());
}

/**
 * @param {string} name
 * @param {string} text
 */
function update(name, text) {
  if (!process.argv.includes('--check')) return writeFileSync(join(deploy, name), text);
  if (read(name) === text) return;
  console.error(`config/deploy/${name} is outdated. Run: npm run manifests`);
  process.exitCode = 1;
}

/**
 * @param {string} name
 * @returns {string}
 */
function read(name) {
  return readFileSync(join(deploy, name), 'utf8');
}
