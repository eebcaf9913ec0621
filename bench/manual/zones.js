/** The figures of the `zones` benchmark, as Markdown. */
import { figure, table } from './format.js';

export function zones({ flags, far, trips }) {
  const waiting = far.filter(({ waited }) => waited > 0);
  const total = waiting.reduce((sum, { waited }) => sum + waited, 0);
  const details = waiting.map(({ row, waited }) => `${waited} of \`${row}\``).join(', ');
  return [
    `With two near nodes that lead and one ${flags['round-trip']} ms away, ${far.length} kinds of call ran ` +
      `${flags.calls} times each. **${figure(total)} of those ${figure(far.length * flags.calls)} calls\n` +
      `took as long as a trip to the far node**${total === 0 ? '' : `: ${details}`}.`,
    'With one node in each of three regions, the median call takes this many round trips between regions:',
    table(
      ['Call', "From the leaders' region", 'From the second', 'From the third'],
      trips.map(({ title, byRegion }) => [title, ...byRegion.map((count) => count.toFixed(1))]),
    ),
  ].join('\n\n');
}
