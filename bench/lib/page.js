/** The HTML report: one self-contained file with a light and a dark theme. */
import { escape } from './charts.js';

const style = `
:root { color-scheme: light dark; --ground: #fcfcfb; --raised: #fff; --ink: #1a1a19; --quiet: #6b6a66; --line: #e4e3df;
  --s0: #2a78d6; --s1: #eb6834; --s2: #1baf7a; --s3: #8a63d2; --s4: #c79a00; --s5: #d6538c; }
@media (prefers-color-scheme: dark) { :root { --ground: #161615; --raised: #1f1f1d; --ink: #eeede9; --quiet: #a3a29c; --line: #363632;
  --s0: #4f97ee; --s1: #ee7a4a; --s2: #2bbd89; --s3: #a588e6; --s4: #d6ad2a; --s5: #e277a6; } }
* { box-sizing: border-box; }
body { margin: 0 auto; padding: 2.5rem 1.5rem 4rem; max-width: 66rem; background: var(--ground); color: var(--ink);
  font: 15px/1.5 system-ui, sans-serif; }
h1 { margin: 0; font-size: 1.7rem; line-height: 1.25; font-weight: 650; text-wrap: balance; }
h2 { margin: 2.5rem 0 .75rem; font-size: 1.1rem; font-weight: 650; }
.about { margin: .5rem 0 0; color: var(--quiet); }
pre { margin: 1rem 0 0; padding: .6rem .9rem; overflow-x: auto; background: var(--raised); border: 1px solid var(--line); border-radius: 6px;
  font: 13px/1.5 ui-monospace, monospace; }
.plots { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 26rem), 1fr)); gap: 1rem; }
figure { margin: 0; padding: 1rem 1.1rem; background: var(--raised); border: 1px solid var(--line); border-radius: 8px; }
figcaption { font-weight: 600; }
small { color: var(--quiet); font-size: .85em; font-weight: 400; }
.legend { display: flex; flex-wrap: wrap; gap: .1rem 1rem; margin: .15rem 0 .5rem; color: var(--quiet); font-size: .85rem; }
.key i { display: inline-block; width: .7rem; height: .7rem; margin-right: .4rem; border-radius: 2px; }
svg { display: block; width: 100%; height: auto; margin-top: .5rem; }
text { fill: var(--ink); font: 12px system-ui, sans-serif; font-variant-numeric: tabular-nums; white-space: pre; }
.note { font-weight: 700; }
text.tick { fill: var(--quiet); font-size: 11px; }
.grid, .base { stroke: var(--line); }
${[0, 1, 2, 3, 4, 5].map((i) => `.s${i} { fill: var(--s${i}); stroke: var(--s${i}); } i.s${i} { background: var(--s${i}); }`).join('\n')}
path[class^="s"] { stroke: none; }
.line { fill: none; stroke-width: 2; stroke-linejoin: round; }
.dashed { stroke-dasharray: 5 4; }
.ring { fill: none; stroke-width: 1.5; }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; white-space: nowrap; }
th, td { padding: .35rem 1.4rem .35rem 0; border-bottom: 1px solid var(--line); text-align: left; }
th { color: var(--quiet); font-size: .85rem; font-weight: 500; }
.number { text-align: right; }
`;

/**
 * Each section is { title, note, plots, tables }, all optional. Plots come from charts.js. A table is { caption,
 * columns, numeric, rows }, with strings as cells.
 */
export function page({ title, date, machine, command, sections }) {
  const { cores, model, memoryGiB, node } = machine;
  const about = [
    date.slice(0, 16).replace('T', ' ') + ' UTC',
    `${cores} cores`,
    model,
    `${memoryGiB.toFixed(0)} GiB of memory`,
    `Node ${node}`,
  ];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escape(title)}</title>
<style>${style}</style>
<h1>${escape(title)}</h1>
<p class="about">${about.map(escape).join(' · ')}</p>
<pre>${escape(command)}</pre>
${sections.map(sectionText).join('\n')}
</html>
`;
}

function sectionText({ title, note, plots = [], tables = [] }) {
  const heading = title === undefined ? '<h2></h2>' : `<h2>${escape(title)}</h2>`;
  const paragraph = note === undefined ? '' : `<p>${escape(note)}</p>`;
  const drawn = plots.length === 0 ? '' : `<div class="plots">${plots.join('\n')}</div>`;
  return [heading, paragraph, drawn, ...tables.map(tableText)].filter((part) => part !== '').join('\n');
}

function tableText({ caption, columns, numeric, rows }) {
  const cells = (tag, texts) =>
    texts.map((each, i) => `<${tag}${numeric[i] ? ' class="number"' : ''}>${escape(each)}</${tag}>`).join('');
  const body = rows.map((row) => `<tr>${cells('td', row)}</tr>`).join('\n');
  const heading = caption === undefined ? '' : `<h2>${escape(caption)}</h2>\n`;
  return `${heading}<div class="scroll"><table><tr>${cells('th', columns)}</tr>\n${body}</table></div>`;
}
