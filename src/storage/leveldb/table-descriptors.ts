/**
 * Divides the tables' share of the file descriptors (`server/node/descriptor-budget.ts`) between LevelDB and
 * verification.
 *
 * LevelDB maps the first 1,000 tables that a process opens, which needs no descriptor, and holds one for each further
 * open table. A read of a table that is not open first reloads its index and filters.
 */
import { descriptorLimit } from './descriptor-limit.ts';

export interface TableDescriptors {
  /** How many tables LevelDB keeps open. */
  readonly openMax: number;
  /** How many descriptors `LiveTables` holds. */
  readonly heldMax: number;
}

const tableShare = 1 / 4;
const mappedTablesMax = 1000;
/** LevelDB lowers a larger `maxOpenFiles` to this. */
const openTablesMax = 50_000;

/** The limits for each of a process's LevelDB databases. */
export function tableDescriptors(databases: number, limit = descriptorLimit()): TableDescriptors {
  const share = Math.min(openTablesMax * 2, Math.floor((limit * tableShare) / databases));
  // Reopening costs LevelDB more than it costs verification, but LevelDB uses at most four fifths of the share.
  const heldMax = Math.floor(Math.max(share / 5, Math.min(share / 2, mappedTablesMax)));
  return { openMax: Math.min(openTablesMax, Math.floor(mappedTablesMax / databases) + share - heldMax), heldMax };
}
