import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { deviceName, readAheadBytes } from '../../../src/storage/directory/read-ahead.ts';
import { skipWithout } from '../../system.ts';

it.each([
  ['a disk', 'devices/vda', 512 * 1024],
  ['a partition', 'devices/vda/vda1', 512 * 1024],
  ['no device', 'devices/none', undefined],
])('reads the read-ahead of %s', (_, device, bytes) => {
  skipWithout('Linux');
  const sysfs = fs.mkdtempSync(join(tmpdir(), 'flotilla-sysfs-'));
  onTestFinished(() => fs.rmSync(sysfs, { recursive: true }));
  for (const directory of ['dev/block', 'devices/vda/queue', 'devices/vda/vda1']) {
    fs.mkdirSync(join(sysfs, directory), { recursive: true });
  }
  fs.writeFileSync(join(sysfs, 'devices/vda/queue/read_ahead_kb'), '512\n');
  fs.symlinkSync(join(sysfs, device), join(sysfs, 'dev/block', deviceName(fs.statSync(sysfs, { bigint: true }).dev)));
  expect(readAheadBytes(sysfs, sysfs)).toBe(bytes);
});

it('decodes device numbers', () => {
  expect([0xfe00n, 0x1_0301n, 0x10_082cn].map(deviceName)).toEqual(['254:0', '259:1', '8:300']);
});
