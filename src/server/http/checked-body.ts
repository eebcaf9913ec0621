/** Checks response bodies against their schemas at compile time. */
import type { FieldPaths, UnlessMismatched } from '../../api/schema-types.ts';
import type { OutgoingBody, SchemaName } from '../../api/schemas.ts';

/** `Exchange.json` takes only this type, so a route cannot skip the check. */
export type CheckedBody = object & { readonly brand: 'CheckedBody' };

/** Assignability alone would let a field that the schema lacks reach clients. */
export type OnlyFieldsOf<Name extends SchemaName, Body> = NoInfer<
  UnlessMismatched<Exclude<FieldPaths<Body>, FieldPaths<OutgoingBody<Name>>>, unknown>
>;

/** Returns `body`. It must have the schema's required fields, and no field that the schema lacks. */
export function checked<Name extends SchemaName, const Body extends OutgoingBody<Name>>(
  _schema: Name,
  body: Body & OnlyFieldsOf<Name, Body>,
): CheckedBody {
  return body as unknown as CheckedBody;
}
