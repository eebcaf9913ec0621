/** Lets a flag that is named after its unit, such as `--minutes`, take other units too. */
import { InvalidArgumentError } from 'commander';
import { ambiguityOf, parseWithUnits } from '../api/ttl.ts';

const unitMs = { seconds: 1000, minutes: 60_000, days: 86_400_000 } as const;

/** `parseNumber` gets a bare number as it is, and a duration as a number of `unit`. */
export function durationIn(unit: keyof typeof unitMs, parseNumber: (text: string) => number): (text: string) => number {
  return (text) => {
    const ms = parseWithUnits(text);
    const number = ms === undefined ? text : String(ms / unitMs[unit]);
    try {
      return parseNumber(number);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      const cause = ms === undefined ? ambiguityOf(text) : `that is ${Number(Number(number).toPrecision(6))} ${unit}`;
      throw cause === undefined ? error : new InvalidArgumentError(`${error.message.replace(/\.$/, '')}: ${cause}.`);
    }
  };
}
