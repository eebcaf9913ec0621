import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { root, runNode, scratchDirectory } from '../../embedded/application.ts';
import { skipWithout } from '../../system.ts';

test('a process does not exit while the sync of its table links waits for a file descriptor', async () => {
  skipWithout('POSIX error codes');
  const code = `
    import fs from 'node:fs';
    import { TableLinks } from ${JSON.stringify(pathToFileURL(`${root}/dist/storage/leveldb/table-links.js`))};
    const directory = ${JSON.stringify(scratchDirectory())};
    fs.writeFileSync(directory + '/000005.ldb', '');
    const links = new TableLinks(directory, { onFailure: console.error });
    const { open } = fs.promises;
    await new Promise((resolve) => {
      fs.promises.open = async () => {
        fs.promises.open = open;
        setImmediate(resolve);
        throw Object.assign(new Error('injected'), { code: 'EMFILE' });
      };
      links.add({ number: 5, file: directory + '/000005.ldb' });
    });
    await links.close();
    console.log('closed');`;
  expect(await runNode(['--input-type=module', '-e', code]).exited).toEqual({
    code: 0,
    stdout: 'closed\n',
    stderr: '',
  });
});
