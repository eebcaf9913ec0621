/**
 * Checks an options object against a table of rules (`arguments.ts`). A dropped option can lose data, so an unknown
 * property is an error, like a wrong type. A valid object costs one map lookup and one test per property.
 */
import { isUint8Array } from 'node:util/types';
import { editDistance } from '../../base/edit-distance.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { listingHooks } from '../library-hooks.ts';

type Given = Readonly<Record<string, unknown>>;

/** Options of other stores that resemble one of ours, but have another unit or meaning. */
export interface Lookalike {
  readonly names: readonly string[];
  /** Whole sentences that say what to write instead. */
  readonly advice: string | ((value: unknown) => string);
}

export interface Hints {
  /** A sentence on the option's unit or form. It follows every suggestion of the option. */
  readonly usage?: string;
  readonly lookalikes?: readonly Lookalike[];
}

export interface Rule extends Hints {
  readonly accepts: (value: unknown) => boolean;
  /** Completes a sentence that begins with the option's name. */
  readonly problem: string;
  /** The call lacks this option, and `problem` says what to do instead. */
  readonly unsupported?: true;
  readonly required?: true;
  /**
   * For an option that is present but undefined. Returns the sentences of the refusal, or undefined if the other options
   * make that harmless. Without this function, an undefined option counts as absent.
   */
  readonly ifUndefined?: (options: Given) => string | undefined;
}

/** A rule for every property of `Options`, so that an option without one does not compile. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: Rule };

export class OptionChecker {
  readonly #subject: string;
  readonly #rules: ReadonlyMap<string, Rule>;
  readonly #required: readonly string[];

  /** `subject` names the object in messages, as in "the options of set". */
  constructor(subject: string, rules: Readonly<Record<string, Rule>>) {
    this.#subject = subject;
    this.#rules = new Map(Object.entries(rules));
    this.#required = Object.keys(rules).filter((name) => rules[name]?.required === true);
  }

  /** Throws a FlotillaError (`invalid_argument`). */
  check(options: unknown): void {
    if (!isRecord(options)) throw invalidArgument(`Expected an object as ${this.#subject}. ${this.#known()}`);
    for (const name in options) {
      const rule = this.#rules.get(name);
      if (rule === undefined) throw this.#unknown(name, options[name]);
      if (options[name] === undefined) this.#checkUndefined(name, rule, options);
      else if (!rule.accepts(options[name])) throw this.#invalid(name, rule.problem);
    }
    for (const name of this.#required) if (options[name] === undefined) throw this.#invalid(name, 'is required');
  }

  /** Like `check`, for a call that reads its options later. Returns those that are defined, with copies of their bytes. */
  copyOf<Options extends object>(options: Options): Options {
    this.check(options);
    const copy: Record<string, unknown> = {};
    for (const name of this.#rules.keys()) {
      const value = (options as Record<string, unknown>)[name];
      if (value !== undefined) copy[name] = isUint8Array(value) ? Buffer.from(value) : value;
    }
    for (const hook of listingHooks) if (hook in options) Reflect.set(copy, hook, Reflect.get(options, hook));
    return copy as Options;
  }

  #checkUndefined(name: string, rule: Rule, options: Given): void {
    const advice = rule.ifUndefined?.(options);
    if (advice !== undefined) throw this.#invalid(name, 'is undefined', ` ${advice}`);
  }

  #unknown(name: string, value: unknown): Error {
    const unknown = `Unknown property ${JSON.stringify(name)} in ${this.#subject}.`;
    const meant = this.#meantBy(name);
    if (meant === undefined) return invalidArgument(`${unknown} ${this.#known()}`);
    const [known, rule] = meant;
    const { advice = `Use ${known}. ${rule.usage ?? ''}`.trimEnd() } = lookalikeOf(rule, name) ?? {};
    const hint = typeof advice === 'string' ? advice : advice(value);
    if (rule.unsupported !== true) return invalidArgument(`${unknown} ${hint}`);
    return this.#invalid(known, rule.problem, rule.usage === undefined ? '' : ` ${hint}`);
  }

  #meantBy(name: string): readonly [string, Rule] | undefined {
    const given = fold(name);
    const rules = [...this.#rules];
    return (
      rules.find(([known]) => fold(known) === given) ??
      rules.find(([, rule]) => lookalikeOf(rule, name) !== undefined) ??
      rules.find(([known]) => isWithinEdits(given, fold(known), typosAllowed(known)))
    );
  }

  #known(): string {
    const names = [...this.#rules].filter(([, rule]) => rule.unsupported !== true).map(([name]) => name);
    return names.length === 0 ? 'The call takes none.' : `Use any of: ${names.join(', ')}.`;
  }

  #invalid(name: string, problem: string, hint = ''): Error {
    return invalidArgument(`In ${this.#subject}, ${name} ${problem}.${hint}`);
  }
}

/** False for arrays, maps, promises, signals and other built-in objects. */
export function isRecord(value: unknown): value is Given {
  if (typeof value !== 'object' || value === null) return false;
  return value.constructor === Object || Object.prototype.toString.call(value) === '[object Object]';
}

function lookalikeOf({ lookalikes = [] }: Rule, name: string): Lookalike | undefined {
  return lookalikes.find(({ names }) => names.some((one) => fold(one) === fold(name)));
}

function fold(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, '');
}

/** Short names are close to unrelated words. */
function typosAllowed({ length }: string): number {
  return length < 3 ? 0 : length < 9 ? 1 : 2;
}

function isWithinEdits(one: string, other: string, edits: number): boolean {
  // The lengths are compared first, because a property name can be very long.
  return Math.abs(one.length - other.length) <= edits && editDistance(one, other, { swaps: true }) <= edits;
}
