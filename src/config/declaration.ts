/**
 * The functions that declare settings. A declaration is the only source of a setting's type, default, validation and
 * documentation (`reference-text.ts`). The function gives the type and unit.
 */
import { withUnit, type Unit } from './units.ts';

export const KiB = 1024;
export const MiB = 1024 * KiB;
export const GiB = 1024 * MiB;
export const minuteMs = 60_000;
export const hourMs = 60 * minuteMs;
export const dayMs = 24 * hourMs;

type Options<Value> = Default<Value> & {
  /** Markdown for the reference. */
  readonly description: string;
  /**
   * An operator has a reason to change this setting, for example because a page, an alert or a message says so. It is
   * listed in configuration.md. Only `flotilla config --describe` documents the others.
   */
  readonly public?: true;
};

type Default<Value> =
  | { readonly default: Value }
  | {
      /** Describes a default that depends on other settings. `derive` in configuration.ts computes it. */
      readonly defaultText: string;
      /** It is an error if the setting has neither a given nor a derived value. */
      readonly required?: true;
    };

/** Both bounds are inclusive. */
type IntegerOptions = Options<number> & { readonly range: readonly [min: number, max: number] };

/** The values that a setting accepts. */
export interface Format {
  /** How `readValue` converts the text of a flag or variable. A `file` is relative to the configuration file. */
  readonly reads:
    | 'text'
    | 'path'
    | 'file'
    | 'choice'
    | 'number'
    | 'number or word'
    | 'size'
    | 'rate'
    | 'duration'
    | 'boolean'
    | 'list'
    | 'json';
  /** Completes "expected …" in an error. */
  readonly expected: string;
  /** A short form of `expected` for the reference. Without it, the reference shows the bounds or values of `check`. */
  readonly rangeText?: string;
  /** The JSON schema of the value, after text has been converted. */
  readonly check: Readonly<Record<string, unknown>>;
  readonly unit?: Unit;
}

export interface Declaration<Value = unknown> extends Format {
  readonly description: string;
  readonly public?: true;
  readonly default?: Value;
  readonly defaultText?: string;
  readonly required?: true;
}

export interface Section<Properties = Readonly<Record<string, ConfigSchema>>> {
  readonly description: string;
  readonly properties: Properties;
}

export type ConfigSchema = Declaration | Section<{ readonly [name: string]: ConfigSchema }>;

/** The type of the values that a setting or section takes. */
export type ValueOf<Declared> =
  Declared extends Section<infer Properties>
    ? { readonly [Name in keyof Properties]: ValueOf<Properties[Name]> }
    : Declared extends Declaration<infer Value>
      ? Value
      : never;

export function section<Properties extends Section['properties']>(
  description: string,
  properties: Properties,
): Section<Properties> {
  return { description, properties };
}

export function isSection(schema: ConfigSchema): schema is Section {
  return 'properties' in schema;
}

/** A setting with its own format. The caller must make sure that `format.check` accepts only values of type `Value`. */
export function setting<Value = string>(format: Format, options: Options<NoInfer<Value>>): NoInfer<Declaration<Value>> {
  return { ...format, ...options };
}

export function integer(options: IntegerOptions): Declaration<number> {
  const [minimum, maximum] = options.range;
  return integerIn({ reads: 'number', expected: `a whole number from ${minimum} to ${maximum}` }, options);
}

export function bytes(options: IntegerOptions): Declaration<number> {
  return quantity('size', 'bytes', options);
}

export function bytesPerSecond(options: IntegerOptions): Declaration<number> {
  return quantity('rate', 'bytes', options);
}

export function milliseconds(options: IntegerOptions): Declaration<number> {
  return quantity('duration', 'milliseconds', options);
}

function quantity(reads: 'size' | 'rate' | 'duration', unit: Unit, options: IntegerOptions): Declaration<number> {
  const [minimum, maximum] = options.range.map((bound) => withUnit(bound, unit));
  const expected = `a ${reads} from ${minimum} to ${maximum} (a bare number is whole ${unit})`;
  return integerIn({ reads, expected, unit }, options);
}

function integerIn(format: Omit<Format, 'check'>, { range, ...options }: IntegerOptions): Declaration<number> {
  const [minimum, maximum] = range;
  return setting<number>({ ...format, check: { type: 'integer', minimum, maximum } }, options);
}

export function positiveNumber({ max, ...options }: Options<number> & { readonly max: number }): Declaration<number> {
  const check = { type: 'number', exclusiveMinimum: 0, maximum: max };
  return setting<number>({ reads: 'number', expected: `a number above 0, up to ${max}`, check }, options);
}

export function boolean(options: Options<boolean>): Declaration<boolean> {
  const check = { type: 'boolean' };
  return setting<boolean>({ reads: 'boolean', rangeText: 'boolean', expected: 'true or false', check }, options);
}

/** Words must be lower case, because input is converted to lower case before it is checked. */
export function oneOf<Value extends string | number>(
  values: readonly Value[],
  options: Options<NoInfer<Value>>,
): NoInfer<Declaration<Value>> {
  const reads = typeof values[0] === 'number' ? 'number' : 'choice';
  return setting<Value>({ reads, expected: `one of ${values.join(', ')}`, check: { enum: values } }, options);
}
