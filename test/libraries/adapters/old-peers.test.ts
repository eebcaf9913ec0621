/** Any version of an optional peer can be installed, so one that cannot work is refused when it is used. */
import { expect, it, vi } from 'vitest';
import { openStore } from '../../../src/archive/stores/open-store.ts';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';

vi.mock('abstract-level', () => ({ AbstractLevel: Object, AbstractChainedBatch: Object, AbstractIterator: Object }));
vi.mock('@aws-sdk/client-s3', () => ({
  S3: class {
    config = { region: async () => 'us-east-1', defaultUserAgentProvider: async () => [['aws-sdk-js', '3.99.0']] };
  },
}));

it('names the version of abstract-level that is needed', () => {
  expect(() => new FlotillaLevel('127.0.0.1:1', { namespace: 'a' })).toThrow('npm install abstract-level@3');
});

it('names the version of the AWS SDK that is needed', async () => {
  await expect(openStore('s3://bucket').folders()).rejects.toMatchObject({
    code: 'refused',
    message: expect.stringContaining('3.500 or later, but 3.99.0 is installed') as string,
  });
});
