/** Shows a folder of JSON objects with a column for each field. */
import type { Listing } from '../api/keys.ts';
import { plural } from '../format.ts';
import { Note, Scroll } from '../ui/parts.tsx';
import { EntryLink } from './entry-parts.tsx';
import type { Key } from './key.ts';
import type { Preview } from './previews.ts';
import { columnsMax, fieldsOf, type Cell } from './records.ts';

interface RecordTableProps {
  readonly rows: Listing['rows'];
  readonly previews: ReadonlyMap<Key, Preview>;
  readonly folder: Key;
  readonly delimiter: Key;
}

export function RecordTable({ rows, previews, folder, delimiter }: RecordTableProps) {
  const records = rows.map(({ key }) => previews.get(key)?.cells);
  const allFields = fieldsOf(records);
  const fields = allFields.slice(0, columnsMax);
  const isNumeric = (field: string): boolean =>
    records.every((cells) => ['number', 'null', undefined].includes(cells?.get(field)?.type));
  const classes = fields.map((field) => (isNumeric(field) ? 'number' : ''));
  return (
    <>
      {allFields.length > columnsMax && (
        <Note tone="neutral">Open a record to see the other {plural(allFields.length - columnsMax, 'field')}.</Note>
      )}
      <Scroll label="Records" class="records">
        <table>
          <thead>
            <tr>
              <th scope="col">Name</th>
              {fields.map((field, at) => (
                <th key={field} scope="col" class={classes[at]}>
                  <bdi>{field === '' ? '""' : field}</bdi>
                </th>
              ))}
              {fields.length === 0 && <th scope="col">Value</th>}
            </tr>
          </thead>
          <tbody>
            {rows.map((row, at) => {
              const cells = records[at];
              return (
                <tr key={row.key}>
                  <th scope="row">
                    <EntryLink row={row} folder={folder} delimiter={delimiter} />
                  </th>
                  {cells === undefined || fields.length === 0 ? (
                    <td colSpan={Math.max(1, fields.length)} class="muted">
                      {row.version && <OtherValue preview={previews.get(row.key)} />}
                    </td>
                  ) : (
                    fields.map((field, column) => <Value key={field} cell={cells.get(field)} class={classes[column]} />)
                  )}
                </tr>
              );
            })}
          </tbody>
        </table>
      </Scroll>
    </>
  );
}

function Value({ cell, class: name }: { readonly cell: Cell | undefined; readonly class: string | undefined }) {
  return (
    <td class={name} title={cell?.text}>
      <bdi class={cell?.type === 'string' ? '' : 'literal'}>{cell?.text}</bdi>
    </td>
  );
}

function OtherValue({ preview }: { readonly preview: Preview | undefined }) {
  if (preview === undefined) return <em>not loaded</em>;
  return preview.text === undefined ? <em>binary</em> : <bdi class="literal">{preview.text}</bdi>;
}
