import type { ApiClient } from './api-client.ts';
import { isJsonObject, type KubeObject } from './kube-object.ts';
import type { ListRequest } from './paged-list.ts';

/**
 * Selects the printer columns that a reflector reads instead of whole objects. These are the columns that `kubectl get`
 * shows, so the data stays small however large an object is.
 */
export interface TableView {
  readonly columns: readonly string[];
  /**
   * Builds an object from the cells of one table row.
   *
   * @param cells the values in the order of `columns`, with null for a field that the object lacks
   */
  readonly toObject: (cells: readonly unknown[]) => KubeObject;
}

/** Converts the one-row Table in a watch event to an object. */
export type RowReader = (table: Readonly<Record<string, unknown>>) => KubeObject;

/**
 * The query parameters that make a watch send only the cells of each Table, without the object and the column
 * definitions. `-` is the API server's name for the option NoHeaders. Without it, the server can repeat the column
 * definitions in many events.
 */
export const ROWS_ONLY = { includeObject: 'None', '-': true } as const;

/** Thrown if a row has an unexpected number of cells, because the CRD's printer columns changed after the list. */
export class ColumnsChangedError extends Error {
  constructor(path: string) {
    super(`watch of ${path}: the printer columns have changed`);
    this.name = 'ColumnsChangedError';
  }
}

export interface ListedRows {
  readonly objects: readonly KubeObject[];
  readonly resourceVersion: string;
  /** Converts the events of the watch that follows this list. Throws a ColumnsChangedError if the columns change. */
  readonly readRow: RowReader;
}

/**
 * Lists the selected printer columns of all objects. It asks for one response instead of pages, because before
 * Kubernetes 1.34 the server reads further pages from etcd and not from its watch cache.
 *
 * @returns undefined if the server does not serve all the selected columns
 * @throws ApiError, ConnectionError
 */
export async function listRows(
  client: ApiClient,
  request: ListRequest,
  view: TableView,
): Promise<ListedRows | undefined> {
  const query = { ...request.query, includeObject: 'None' };
  const table = await client.request({ ...request, query, as: 'Table' });
  const { columnDefinitions, metadata, rows } = isJsonObject(table) ? table : {};
  const names = listOf(columnDefinitions).map((column) => isJsonObject(column) && column['name']);
  const indexes = view.columns.map((name) => names.indexOf(name));
  const resourceVersion = isJsonObject(metadata) ? metadata['resourceVersion'] : undefined;
  if (indexes.includes(-1) || typeof resourceVersion !== 'string') return undefined;

  const toObject = (row: unknown): KubeObject => {
    const cells = listOf(isJsonObject(row) && row['cells']);
    if (cells.length !== names.length) throw new ColumnsChangedError(request.path);
    return view.toObject(indexes.map((index) => cells[index]));
  };
  return {
    objects: listOf(rows).map(toObject),
    resourceVersion,
    readRow(event) {
      const object = toObject(listOf(event['rows'])[0]);
      const version = isJsonObject(event['metadata']) ? event['metadata']['resourceVersion'] : undefined;
      if (typeof version !== 'string') return object;
      return { ...object, metadata: { ...object.metadata, resourceVersion: version } };
    },
  };
}

function listOf(json: unknown): readonly unknown[] {
  return Array.isArray(json) ? json : [];
}
