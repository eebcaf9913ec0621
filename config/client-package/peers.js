/** The peer ranges of `flotilla-client`. Each ends at the newest major version that the adapters' tests run. */
import { readFileSync } from 'node:fs';

const main = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));

/** Only `flotilla/backup` uses the AWS SDK, and the client's package does not have that. */
const { '@aws-sdk/client-s3': _, ...adapterPeers } = main.peerDependencies;

export const peers = {
  ...adapterPeers,
  'abstract-level': `^${main.dependencies['abstract-level']}`,
  keyv: '^5.0.0 || ^6.0.0',
};
