/** What a schema's structure says about a field. It depends only on the program, so a refusal may rest on it. */
import { unreachable } from '../../base/assert.ts';
import type { Schema } from '../common/schema.ts';
import { shapeOf, type ScalarType, type Shape } from './schema-shapes.ts';

/** Each answer is the cautious one if the schema does not describe itself. */
export interface DeclaredField {
  /** No value that the schema returns has the field. */
  readonly isRuledOut: boolean;
  /** The schema names the field, and does not just let it pass. */
  readonly isNamed: boolean;
  /** Every record that fits the schema stores a value in it. */
  readonly isRequired: boolean;
  /** A read returns the field exactly as it is stored. */
  readonly isVerbatim: boolean;
  /** The types that the schema accepts there, if they are known. */
  readonly types: readonly ScalarType[] | undefined;
}

/** What the branches of a schema make of a path. `unnamed` lets it pass, and `stripped` does not. */
type Trait = ScalarType | 'absent' | 'any' | 'unnamed' | 'stripped' | 'converted';

const scalarTypes = ['string', 'number', 'boolean', 'date'] as const;
/** By schema, because an application may declare its collections again for each request. */
const known = new WeakMap<Schema, Map<string, DeclaredField>>();

/** As in a record, a name with dots is a path unless it is that of a field. */
export function indexedField(schema: Schema, field: string): DeclaredField {
  const fields = known.getOrInsertComputed(schema, () => new Map());
  return fields.getOrInsertComputed(field, () => {
    const literal = declaredField(schema, [field]);
    return literal.isNamed || !field.includes('.') ? literal : declaredField(schema, field.split('.'));
  });
}

export function declaredField(schema: Schema, steps: readonly string[]): DeclaredField {
  const traits = traitsOrUnknown(schema, steps);
  const has = (...wanted: Trait[]): boolean => wanted.some((trait) => traits.includes(trait));
  const types = scalarTypes.filter((type) => has(type));
  return {
    isRuledOut: isRuledOut(traits),
    isNamed: !has('unnamed') && !isRuledOut(traits),
    isRequired: !has('absent', 'any', 'unnamed', 'stripped'),
    isVerbatim: !has('converted'),
    types: has('any', 'unnamed') || types.length === 0 ? undefined : types,
  };
}

function traitsOrUnknown(schema: Schema, steps: readonly string[]): Trait[] {
  try {
    return traitsOf(shapeOf(schema), steps);
  } catch {
    // A library may be unable to describe a type, and a union that contains itself overflows the stack.
    return ['unnamed', 'converted'];
  }
}

function traitsOf(shape: Shape, steps: readonly string[]): Trait[] {
  const [step, ...rest] = steps;
  switch (shape.type) {
    case 'object': {
      if (step === undefined) return ['any'];
      const field = shape.field(step);
      if (field !== undefined) return traitsOf(field, rest);
      return shape.rest === undefined ? ['stripped'] : ['unnamed', ...traitsOf(shape.rest, rest)];
    }
    case 'array':
      // Such a step may mean the array or its elements.
      if (step !== undefined && /^(length|\d+)$/.test(step)) return ['any', 'converted'];
      return ['absent', ...traitsOf(shape.element(), steps)];
    case 'union':
      return shape.options.flatMap((option) => traitsOf(option, steps));
    case 'converted': {
      const output = traitsOf(shape.to, steps);
      if (isRuledOut(output)) return ['stripped'];
      // The output is stored and then read as an input, so what the input demands holds for both.
      const traits = traitsOf(shape.from, steps).map((trait) => (trait === 'stripped' ? 'unnamed' : trait));
      const isNamedByOutput = traits.includes('unnamed') && !output.includes('unnamed');
      return isNamedByOutput ? ['converted', 'any'] : ['converted', ...traits];
    }
    case 'absent':
      return ['absent'];
    case 'any':
      return [step === undefined ? 'any' : 'unnamed'];
    case 'string':
    case 'number':
    case 'boolean':
    case 'date':
      return [step === undefined ? shape.type : 'stripped'];
    default:
      return unreachable(shape);
  }
}

function isRuledOut(traits: readonly Trait[]): boolean {
  const isEmpty = (trait: Trait): boolean => trait === 'stripped' || trait === 'absent' || trait === 'converted';
  return traits.includes('stripped') && traits.every(isEmpty);
}
