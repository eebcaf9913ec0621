/** The part of the page's script that shows what moves from node to node. Like the rest it writes what it is told only as text. */
export const movesScript = String.raw`
/* ---- moves ---- */

const reasonWords = {
  join: 'node joining', drain: 'node draining', replace: 'node lost', repair: 'replica missing',
  balance: 'rebalancing', purge: 'cleaning up',
};
const stepWords = {
  waiting: 'queued', learner: 'adding learner', catch_up: 'catching up', voters: 'promoting to voter',
  leave: 'removing old replica', record: 'updating metadata',
};

function progressBar(share) {
  const bar = document.createElement('progress');
  bar.value = share;
  const percent = Math.floor(share * 100) + '%';
  bar.append(percent);
  return make('td', { className: 'number' }, bar, make('small', { text: percent }));
}

function moveRow(move) {
  const lag = move.lag > 0 ? ' · ' + move.lag.toLocaleString('en') + ' entries behind' : '';
  const step = make('td', { text: (stepWords[move.step] ?? move.step) + lag });
  if (move.blockedBy !== undefined) step.append(make('small', { className: 'warn', text: move.blockedBy }));
  const places = (nodes) => nodes.length === 0 ? 'none' : nodes.join(', ');
  return make('tr', {},
    make('td', {}, make('strong', { text: 'p' + move.partition }), make('small', { text: reasonWords[move.reason] ?? move.reason })),
    make('td', { text: places(move.from) + ' → ' + places(move.to) }), step, progressBar(move.progress));
}

/* Shown while something moves, and where nobody can say: there is nothing to see otherwise. */
function showMoves(operations, unknown) {
  const summary = unknown === undefined ? operations.length + ' running or queued' : 'Status unavailable. ' + unknown;
  if (element('moves-summary').textContent !== summary) element('moves-summary').textContent = summary;
  draw('moves', operations, moveRow);
  element('moves-table').hidden = operations.length === 0;
  element('moves-section').hidden = operations.length === 0 && unknown === undefined;
}

/* Beside the rest, which does not wait for it: whoever decides on moves may be without a leader while all keys are served. */
let askingForMoves = false;
/* A token's roles never change, and each refusal is audited, so a refused request is not repeated. */
let mayListMoves = true;
async function refreshMoves() {
  if (askingForMoves || !mayListMoves) return;
  askingForMoves = true;
  try {
    const { body } = await fetchJson('/v1/cluster/operations', { 'Flotilla-Timeout-Ms': String(refreshMs) });
    showMoves(body.operations, undefined);
  } catch (error) {
    mayListMoves = error.status !== 403;
    showMoves([], mayListMoves ? clearWords(error) : undefined);
  } finally {
    askingForMoves = false;
  }
}
`;
