import { bytesPerSecond, dayMs, GiB, hourMs, MiB, milliseconds, section } from '../declaration.ts';

export const backup = section('Limits on the backups that this node serves.', {
  bytesPerSecondMax: bytesPerSecond({
    default: 64 * MiB,
    range: [MiB, 64 * GiB],
    public: true,
    description: 'Read rate of one backup, before compression. Each key counts 64 bytes extra.',
  }),
  timeoutMs: milliseconds({
    default: 6 * hourMs,
    range: [100, 7 * dayMs],
    public: true,
    description:
      'Time limit for one backup, during which leaders retain overwritten data. At its default, it restarts with each page.',
  }),
});
