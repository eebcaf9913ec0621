/** The token hashes that a node last knew, for monitoring after a restart without a quorum. */
import fs from 'node:fs';
import path from 'node:path';
import type { Logger } from '../../base/logger.ts';
import type { KnownTokensStore } from '../../core/ports/storage.ts';
import { readChecked, writeChecked } from './checked-file.ts';
import { exists } from './data-directory.ts';
import { knownTokensName } from './layout.ts';

/** The file is only a cache, so a corrupt one counts as empty and a failed write does not stop the node. */
export function openKnownTokens(directory: string, logger: Logger, mayWrite = (): boolean => true): KnownTokensStore {
  const file = path.join(directory, knownTokensName);
  return {
    load: () => (exists(file) ? readChecked(file) : undefined),
    save(tokens) {
      if (!mayWrite()) return;
      try {
        writeChecked(file, tokens);
      } catch (error) {
        logger.warn({ err: error }, `cannot write ${knownTokensName}: after a restart, monitoring will need a quorum`);
        // The previous content may list a token that has since been revoked.
        fs.rmSync(file, { force: true });
      }
    },
  };
}
