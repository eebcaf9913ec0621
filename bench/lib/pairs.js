/** Paired turns: the sides of a comparison alternate, so a host that changes its speed affects them alike. */
import { median } from './median.js';

/** The order of the sides in a turn, counted from 1. It is reversed in every second turn. */
export function inTurn(sides, turn) {
  return turn % 2 === 1 ? sides : sides.toReversed();
}

/** For each turn, the rate of one side's run divided by that of the other side's. */
export function ratiosOf(runs, others) {
  return runs.map(({ perSecond }, turn) => perSecond / others[turn].perSecond);
}

export function pairedRatio(runs, others) {
  return median(ratiosOf(runs, others));
}
