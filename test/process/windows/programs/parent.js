/** `parent.js RESULT PROGRAM...`. Under Wine 8, Node.js cannot write to a Linux pipe, so this writes a file instead. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';

const [result, ...words] = process.argv.slice(2);
const imports = ['keep-alive.js', 'as-node-26.js'].map((name) => `--import=${new URL(name, import.meta.url).href}`);
const env = { ...process.env, NODE_OPTIONS: imports.join(' ') };
const { status, stdout, stderr } = spawnSync(process.execPath, words, { env, encoding: 'utf8' });
writeFileSync(result, JSON.stringify({ code: status, output: stdout + stderr }));
