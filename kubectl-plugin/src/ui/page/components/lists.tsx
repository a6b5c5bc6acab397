import type { ComponentChildren } from 'preact';
import type { Paged } from '../../server/protocol.ts';
import { amendRoute, currentRoute } from '../routing.ts';

interface TableProps<Row> {
  readonly paged: Paged<Row>;
  /** The cell of each column, by its title. */
  readonly columns: Readonly<Record<string, (row: Row) => ComponentChildren>>;
  readonly keyOf: (row: Row) => string;
  readonly empty: string;
}

export function Table<Row>({ paged, columns, keyOf, empty }: TableProps<Row>) {
  if (paged.total === 0) return <p class="empty">{empty}</p>;
  return (
    <>
      <table>
        <thead>
          <tr>
            {Object.keys(columns).map((title) => (
              <th scope="col">{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {paged.rows.map((row) => (
            <tr key={keyOf(row)}>
              {Object.entries(columns).map(([title, cell]) => (
                <td data-title={title}>{cell(row)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <Pager paged={paged} />
    </>
  );
}

export function Pager({ paged: { page, pages, total } }: { paged: Paged<unknown> }) {
  if (pages === 1) return null;
  return (
    <nav class="pager" aria-label="Pages">
      <span class="muted" aria-live="polite">
        Page {page + 1} of {pages} · {total.toLocaleString('en')} in total
      </span>
      <button aria-disabled={page === 0} onClick={() => amendRoute({ page: Math.max(0, page - 1) })}>
        Previous
      </button>
      <button aria-disabled={page === pages - 1} onClick={() => amendRoute({ page: page + 1 })}>
        Next
      </button>
    </nav>
  );
}

/** Counts the rows that a shortened list leaves out. */
export function More({ paged: { rows, total } }: { paged: Paged<unknown> }) {
  return total > rows.length ? (
    <p class="more muted">and {(total - rows.length).toLocaleString('en')} more</p>
  ) : null;
}

/** Its value comes from the address, which changes with each key. The route of a render can be older. */
export function Search({ label }: { label: string }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={currentRoute().search}
      onInput={(event) => amendRoute({ search: event.currentTarget.value })}
    />
  );
}
