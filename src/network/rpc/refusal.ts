/** The response of a peer that declines a request, and the decoding of responses that carry nothing else. */
import { fieldsOf } from '../../base/shapes.ts';

/** The request had no effect. `reason` is human-readable. */
export interface Refused {
  readonly type: 'refused';
  readonly reason: string;
}

/** A union with one member for each type. */
type Bare<Type extends string> = { [One in Type]: { readonly type: One } }[Type];

const reasonCharactersMax = 500;

export function refused(reason: string): Refused {
  return { type: 'refused', reason: reason.slice(0, reasonCharactersMax) };
}

/** Returns the decoder of a response that is a refusal, or one of `types` without other fields. */
export function typeOrRefusal<const Type extends string>(
  types: readonly Type[],
  charactersMax = reasonCharactersMax,
): (payload: unknown) => Bare<Type> | Refused | undefined {
  return (payload) => {
    const { type, reason } = fieldsOf(payload);
    if (types.includes(type as Type)) return { type } as Bare<Type>;
    return type === 'refused' && typeof reason === 'string'
      ? { type, reason: reason.slice(0, charactersMax) }
      : undefined;
  };
}
