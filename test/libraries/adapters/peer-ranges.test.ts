import { expect, it } from 'vitest';
import { peers } from '../../../config/client-package/peers.js';
import manifest from '../../../package.json' with { type: 'json' };

// npm refuses to install beside a version outside the range, even if the peer is optional and never loaded.
it.each([
  ['flotilla', manifest.peerDependencies],
  ['flotilla-client', peers as object],
])('%s installs beside any version of its optional peers', (_, ranges) => {
  expect(Object.entries(ranges).filter(([, range]) => range !== '*')).toEqual([]);
});
