/**
 * Sends a response that is a list of records as a table, which names each field once. It suits calls whose request is
 * null.
 */
import { fieldsOf, isFields, isListOf, type Fields } from '../../base/shapes.ts';
import type { Caller, Rpc } from './rpc.ts';
import type { RpcRegistry } from './server.ts';

/** Like `server.register`. In a table, a field that only some records have is null in the others. */
export function registerTable<Response>(server: RpcRegistry, rpc: Rpc<null, Response>, handler: () => Response): void {
  const { name, encodeResponse = (response): unknown => response } = rpc;
  const tableRpc: Rpc<null, unknown> = { name, decodeRequest: () => null, decodeResponse: fromTable };
  server.register(tableRpc, () => {
    const records = encodeResponse(handler());
    return isListOf(records, isFields) ? toTable(records) : records;
  });
}

/** A transport for such calls. It turns the tables back into lists. */
export function requestingTables(transport: Caller): Caller {
  return {
    request: (...request) => transport.request(...request).then(fromTable),
  };
}

function toTable(records: readonly Fields[]): Fields {
  const columns = [...new Set(records.flatMap((record) => Object.keys(record)))];
  return { columns, rows: records.map((record) => columns.map((column) => record[column] ?? null)) };
}

/** Returns anything but a valid table unchanged, for the call's own decoder to judge. */
function fromTable(payload: unknown): unknown {
  const { columns, rows } = fieldsOf(payload);
  if (!isListOf(columns, (column) => typeof column === 'string')) return payload;
  const isRow = (row: unknown): row is readonly unknown[] => Array.isArray(row) && row.length === columns.length;
  if (!isListOf(rows, isRow)) return payload;
  return rows.map((row) => Object.fromEntries(columns.map((column, at) => [column, row[at]])));
}
