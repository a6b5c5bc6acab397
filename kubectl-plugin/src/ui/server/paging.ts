const PAGE_ROWS = 30;

/** One page of a list. */
export interface Paged<Row> {
  readonly rows: readonly Row[];
  readonly total: number;
  readonly page: number;
  readonly pages: number;
}

/** Returns the page `wanted` of a list, counted from 0. If the list has fewer pages, returns its last page. */
export function toPaged<Row>(all: readonly Row[], wanted: number, size = PAGE_ROWS): Paged<Row> {
  const pages = Math.max(1, Math.ceil(all.length / size));
  const page = Math.min(wanted, pages - 1);
  return { rows: all.slice(page * size, (page + 1) * size), total: all.length, page, pages };
}

/**
 * Returns the rows that contain every word of `search`, ignoring case. `textsOf` gives the searchable texts of a row.
 */
export function matching<Row>(
  rows: readonly Row[],
  search: string,
  textsOf: (row: Row) => readonly string[],
): readonly Row[] {
  const words = search.toLowerCase().match(/\S+/g);
  if (words === null) return rows;
  return rows.filter((row) => {
    const text = textsOf(row).join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
}
