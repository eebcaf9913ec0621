/** Which commands ask for one instant, and what they do if a node cannot give or keep it. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { ok, refusal, startStub, type Script, type StubResponse } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';

interface StubSetup {
  readonly roles?: readonly string[];
  readonly input?: string;
}

/** The node has no snapshots to open. `script` responds to scans and counts, and `reads` are their requests. */
async function flotilla(line: string, script: Script, { roles = ['admin'], input = '' }: StubSetup = {}) {
  const isRead = ({ pathname }: URL): boolean => pathname === '/v1/kv' || pathname === '/v1/count';
  let reads = 0;
  const node = await startStub((request) => {
    if (isRead(request.url)) return script(request, ++reads);
    if (request.url.pathname === '/v1/auth/self') return ok({ required: true, roles, read: [], write: [] });
    if (request.url.pathname === '/v1/txn') return ok({ succeeded: false, results: [] });
    return refusal(request.url.pathname === '/v1/snapshots' ? 'feature_not_enabled' : 'not_found');
  });
  onTestFinished(() => node.close());
  const finished = await runInProcess([...line.split(' '), '--server', node.url], { input });
  return { ...finished, reads: node.requests.filter(({ url }) => isRead(url)) };
}

function instantPage(keys: readonly string[], fields: object = {}): StubResponse {
  const items = keys.map((key) => ({ key, value: 'v', revision: 1 }));
  return ok({ items, ...fields }, { 'Flotilla-Scan': 'snapshot' });
}

const empty: Script = ({ url }) => (url.pathname === '/v1/count' ? ok({ count: 0 }) : ok({ items: [], mark: 'm' }));

it.each([
  ['scan a/', false],
  ['count a/', false],
  ['scan a/ --consistency latest', true],
  ['scan a/ --marks --consistency latest', true],
  ['count a/ --consistency latest', true],
  ['export a/ --no-atomic', true],
  ['del --prefix a/ --dry-run', true],
  ['del --prefix a/ --keep-changed', true],
  ['count a/*', true],
  ['import - --format json --into a/ --dry-run', true],
])('%s reads the latest state: %s', async (line, isLatest) => {
  const { reads } = await flotilla(line, empty, { input: '{"b":1}' });
  expect(reads.map(({ headers }) => headers['flotilla-scan'] === 'latest')).toEqual([isLatest]);
});

describe('after a lost snapshot', () => {
  const firstPage = instantPage(['a/b c'], { cursor: 'c', snapshot: 's' });
  const lost: Script = ({ url }) => (url.searchParams.has('cursor') ? refusal('snapshot_expired') : firstPage);

  it('scan has printed its keys so far, and says how to list the rest', async () => {
    const { code, stdout, stderr } = await flotilla('scan a/', lost);
    expect([code, stdout]).toEqual([4, 'a/b c\n']);
    expect(stderr).toMatch(/is gone.* incomplete.*--consistency latest.* --after='a\/b c'\n$/);
  });

  it.each([
    ['count a/', /is gone.*--consistency latest\.\n$/],
    ['env a/', /is gone.*Run the command again\.\n$/],
  ])('%s prints nothing if it cannot keep another one either', async (line, message) => {
    const { code, stdout, stderr } = await flotilla(line, lost);
    expect([code, stdout, stderr]).toEqual([4, '', expect.stringMatching(message)]);
  });

  it('env starts again, and forgets the keys of the lost one', async () => {
    const script: Script = (request, count) => (count <= 2 ? lost(request, count) : instantPage(['a/new']));
    expect(await flotilla('env a/ --json', script)).toMatchObject({ code: 0, stdout: '{"NEW":"v"}\n' });
  });
});

describe('while a member runs 0.9', () => {
  // The client would otherwise retry until its timeout.
  const keepsChanging = refusal('txn_conflict', {}, { retryable: false });

  it('an export of several prefixes is one validated page, without the keys between them', async () => {
    const page = instantPage(['x/a/1', 'x/b/1', 'x/c/1']);
    const { code, stdout, reads } = await flotilla('export --prefix x/c/ --prefix x/a/', () => page);
    expect([code, stdout.match(/x\/\w\/1/g)]).toEqual([0, ['x/a/1', 'x/c/1']]);
    expect(reads.map(({ url }) => Object.fromEntries(url.searchParams))).toEqual([
      { prefix: 'x/', start: 'x/a/', end: 'x/c0', metadata: 'true', consistency: 'snapshot', limit: '10000' },
    ]);
  });

  it.each([
    ['more than one page', instantPage(['a/1'], { cursor: 'c' }), 'admin'],
    ['keep changing', keepsChanging, 'admin'],
    ['lacks a read grant', refusal('forbidden'), 'backup'],
  ])('an export names the ways if it fails: %s', async (problem, response, role) => {
    const { code, stdout, stderr } = await flotilla('export a/', () => response, { roles: [role] });
    expect([code, stdout]).toEqual([4, '{"format":"flotilla-export","version":1}\n']);
    expect(stderr).toMatch(new RegExp(`${problem}.*Finish the upgrade`));
  });

  it('env prints nothing if its page keeps changing', async () => {
    const { code, stdout, stderr, reads } = await flotilla('env a/', () => keepsChanging);
    expect([code, stdout, stderr]).toEqual([4, '', expect.stringContaining('would not show one moment')]);
    expect(reads[0]?.url.searchParams.get('consistency')).toBe('snapshot');
  });

  it('scan --marks lists without a snapshot, unless it is told to use one', async () => {
    expect(await flotilla('scan a/ --marks', empty)).toMatchObject({ code: 0, stdout: '{"ranges":["m"]}\n' });
    expect(await flotilla('scan a/ --marks --consistency snapshot', empty)).toMatchObject({ code: 4, stdout: '' });
  });
});
