import type { DeleteOperation } from './delete.ts';
import type { GetOperation } from './get.ts';
import type { IncrementOperation } from './increment.ts';
import type { PutOperation } from './put.ts';
import type { TouchOperation } from './touch.ts';

/** The operations that a batch or a transaction can contain. Each also has a row in `table.ts`. */
export type Operation = PutOperation | DeleteOperation | GetOperation | IncrementOperation | TouchOperation;
