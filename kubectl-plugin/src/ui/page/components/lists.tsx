import { type ComponentChildren, Fragment } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Paged } from '../../server/paging.ts';
import type { Route } from '../../server/route.ts';
import { amendRoute, currentRoute } from '../routing.ts';
import { PageCheckbox, RowCheckbox, type Selector } from './selection.tsx';

/** Says whether the details of a table row are expanded, and lets a cell expand or collapse them. */
export interface Disclosure {
  readonly isOpen: boolean;
  readonly toggle: () => void;
}

type Cell<Row> = (row: Row, disclosure: Disclosure) => ComponentChildren;

interface TableProps<Row> {
  readonly paged: Paged<Row>;
  /** Maps the title of each column to the function that renders its cells. An undefined function hides the column. */
  readonly columns: Readonly<Record<string, Cell<Row> | undefined>>;
  readonly keyOf: (row: Row) => string;
  /** The content that replaces the table if there are no rows. It should say what to do next. */
  readonly empty: ComponentChildren;
  readonly class?: string;
  /** Maps the title of each sortable column to the sort order that a click on the title selects. */
  readonly orders?: Readonly<Record<string, Route['sort']>> | undefined;
  readonly selection?: Selector<Row> | undefined;
  readonly details?: (row: Row) => ComponentChildren;
}

export function Table<Row>(props: TableProps<Row>) {
  const { paged, columns, keyOf, empty, orders, selection, details } = props;
  const [opened, setOpened] = useState<ReadonlyMap<string, boolean>>(new Map());
  // If the table has only one row, expand its details. Store that state, so that the row does not collapse when further
  // rows arrive.
  const [onlyKey] = details && paged.total === 1 ? paged.rows.map(keyOf) : [];
  useEffect(() => {
    if (onlyKey !== undefined) setOpened((known) => new Map([[onlyKey, true], ...known]));
  }, [onlyKey]);
  // The buttons that turn the page are below the table, but the user reads the next page from its first row.
  const table = useRef<HTMLTableElement>(null);
  const shownPage = useRef(paged.page);
  useLayoutEffect(() => {
    if (shownPage.current === paged.page) return;
    shownPage.current = paged.page;
    if (table.current && table.current.getBoundingClientRect().top < 0) table.current.scrollIntoView();
  }, [paged.page]);
  if (paged.total === 0) return <Empty>{empty}</Empty>;
  const shown = Object.entries(columns).flatMap(([title, cell]) => (cell ? [{ title, cell }] : []));
  const titles = shown.map(({ title }) => title);
  return (
    <>
      <table ref={table} class={props.class}>
        <thead>
          <tr>
            {selection && (
              <th scope="col" class="select">
                <PageCheckbox selection={selection} rows={paged.rows} />
              </th>
            )}
            {titles.map((title) => (
              <ColumnTitle title={title} order={orders?.[title]} />
            ))}
          </tr>
        </thead>
        <tbody>
          {paged.rows.map((row) => {
            const key = keyOf(row);
            const isOpen = opened.get(key) ?? key === onlyKey;
            const toggle = () => setOpened(new Map(opened).set(key, !isOpen));
            return (
              <Fragment key={key}>
                <tr>
                  {selection && (
                    <td class="select">
                      <RowCheckbox selection={selection} row={row} />
                    </td>
                  )}
                  {shown.map(({ title, cell }) => (
                    <td data-title={title}>{cell(row, { isOpen, toggle })}</td>
                  ))}
                </tr>
                {details && isOpen && (
                  <tr class="details">
                    <td colSpan={titles.length + (selection ? 1 : 0)}>{details(row)}</td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
      </table>
      <Pager paged={paged} />
    </>
  );
}

function ColumnTitle({ title, order }: { title: string; order: Route['sort'] | undefined }) {
  const { sort, direction } = currentRoute();
  const isCurrent = order === sort;
  // By default, severity (the empty order), count and time sort in descending order, and text columns from A to Z.
  const isDescending = ['', 'count', 'lastSeen'].includes(sort) === (direction === '');
  const state = isDescending ? 'descending' : 'ascending';
  return (
    <th scope="col" data-title={title} aria-sort={isCurrent ? state : undefined}>
      {order === undefined ? (
        title
      ) : (
        <button class="plain" onClick={() => sortBy(order)}>
          {title}
        </button>
      )}
    </th>
  );
}

/** Sorts the table by `order`. If the table is already sorted that way, reverses the direction. */
function sortBy(order: Route['sort']): void {
  const { sort, direction } = currentRoute();
  amendRoute({ sort: order, direction: order === sort && direction === '' ? 'reverse' : '' });
}

/** Renders the message for a table without rows. If a filter or a search is active, offers to clear it instead. */
function Empty({ children }: { children: ComponentChildren }) {
  const { search, state, only } = currentRoute();
  if (search + state + only === '') return <p class="empty">{children}</p>;
  return (
    <p class="empty">
      Nothing matches.{' '}
      <button onClick={() => amendRoute({ search: '', state: '', only: '' })}>Clear the filters</button>
    </p>
  );
}

function Pager({ paged: { page, pages, total } }: { paged: Paged<unknown> }) {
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

/** Shows "and 12 more" below a shortened list. With `href`, that text links to the complete list. */
export function More({ paged: { rows, total }, href }: { paged: Paged<unknown>; href?: string }) {
  if (total <= rows.length) return null;
  const text = `and ${(total - rows.length).toLocaleString('en')} more`;
  return <p class="more muted">{href === undefined ? text : <a href={href}>{text}</a>}</p>;
}

/**
 * Renders a search field whose text is stored in the URL. The field reads the URL directly, because a route that was
 * passed down from an earlier render could lag behind the user's typing.
 */
export function Search({ label }: { label: string }) {
  return (
    <span class="search">
      <input
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder={label}
        value={currentRoute().search}
        onInput={(event) => amendRoute({ search: event.currentTarget.value })}
      />
      <kbd aria-hidden="true">/</kbd>
    </span>
  );
}

type Part = readonly [only: Route['only'], label: string, rows: number];

/** Renders buttons that each filter a list, such as "Denied" and "Reported". A second click removes the filter. */
export function Filters({ title, parts }: { title?: string; parts: readonly Part[] }) {
  return (
    <div class="filters" role="group" aria-label={title ?? 'Filter'}>
      {title && <strong>{title}</strong>}
      {parts.map(([only, label, count]) => (
        <button
          aria-pressed={currentRoute().only === only}
          onClick={() => amendRoute({ only: currentRoute().only === only ? '' : only })}
        >
          {label} <span class="muted">{count.toLocaleString('en')}</span>
        </button>
      ))}
    </div>
  );
}
