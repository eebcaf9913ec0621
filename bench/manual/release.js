/** The figures of `release`. The function takes saved results and returns Markdown. */
import { capitalized, ratio, table } from './format.js';

export function release({ rows, flags }) {
  const name = `\`${flags.release}\``;
  return table(
    ['Load', 'Calls/s', `With ${name}`, 'Ratio', 'Range of the turns', 'Server CPU µs', `With ${name}`],
    rows.map(({ title, own, released, ratio: median, ratios }) => [
      capitalized(title),
      own.perSecond,
      released.perSecond,
      `**${ratio(median)}**`,
      `${ratio(Math.min(...ratios))} to ${ratio(Math.max(...ratios))}`,
      own.serverCpuMicros,
      released.serverCpuMicros,
    ]),
  );
}
