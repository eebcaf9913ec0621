/** `node config/deploy/add-aws-sdk.js DIRECTORY` makes the AWS SDK a dependency of the unpacked package there. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const sdk = '@aws-sdk/client-s3';
const path = join(process.argv[2], 'package.json');
const manifest = JSON.parse(readFileSync(path, 'utf8'));
manifest.dependencies[sdk] = manifest.devDependencies[sdk];
for (const field of ['devDependencies', 'peerDependencies', 'peerDependenciesMeta']) delete manifest[field][sdk];
writeFileSync(path, `${JSON.stringify(manifest, undefined, 2)}\n`);
