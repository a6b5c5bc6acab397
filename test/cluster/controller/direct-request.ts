import { request } from 'node:https';
import type { ControlPlane } from '../../harness/control-plane/control-plane.ts';

export interface DirectAnswer {
  readonly status: number;
  readonly body: Record<string, unknown>;
  /** The API server's `Warning` headers. */
  readonly warnings: readonly string[];
}

/** Sends one request and returns its status, warnings and body. */
export async function directRequest(
  plane: ControlPlane,
  sent: {
    readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
    readonly path: string;
    readonly body?: unknown;
    readonly accept?: string;
    /** A user and groups to impersonate. */
    readonly as?: { readonly user: string; readonly groups?: readonly string[] };
  },
): Promise<DirectAnswer> {
  const { authority, admin } = plane.credentials;
  const { method, path, body, as, accept = '*/*' } = sent;
  const text = body === undefined ? '' : JSON.stringify(body);
  return await new Promise((resolve, reject) => {
    const message = request(
      new URL(path, plane.url),
      {
        method,
        ca: authority.certificate,
        cert: admin.certificate,
        key: admin.key,
        agent: false,
        headers: {
          accept,
          'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
          'content-length': Buffer.byteLength(text),
          ...(as && { 'impersonate-user': as.user }),
          ...(as?.groups && { 'impersonate-group': [...as.groups] }),
        },
      },
      (response) => {
        const { rawHeaders } = response;
        const warnings = rawHeaders.flatMap((name, index) =>
          index % 2 === 0 && name.toLowerCase() === 'warning'
            ? [JSON.parse(/^299 - (".*")$/.exec(rawHeaders[index + 1] ?? '')?.[1] ?? '""') as string]
            : [],
        );
        response.toArray().then((chunks) => {
          const json = JSON.parse(Buffer.concat(chunks as Buffer[]).toString()) as Record<string, unknown>;
          resolve({ status: response.statusCode ?? 0, body: json, warnings });
        }, reject);
      },
    );
    message.on('error', reject);
    message.end(text);
  });
}

/** The rows that `kubectl get` prints for a collection, each by the names of the columns. */
export async function tableOf(plane: ControlPlane, path: string): Promise<Record<string, unknown>[]> {
  const accept = 'application/json;as=Table;v=v1;g=meta.k8s.io';
  const { columnDefinitions, rows } = (await directRequest(plane, { method: 'GET', path, accept })).body as {
    readonly columnDefinitions: readonly { readonly name: string }[];
    readonly rows: readonly { readonly cells: readonly unknown[] }[];
  };
  return rows.map(({ cells }) =>
    Object.fromEntries(columnDefinitions.map(({ name }, index) => [name, cells[index]])),
  );
}
