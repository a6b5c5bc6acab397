import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { type FakeRequest, fakeStatus } from '@runtime-enforcer/kube/testing/fake-api-server';
import { POLICY_ROWS } from '../cluster/listed-policy.ts';

/** The WorkloadPolicies of a fake API server. */
export interface FakePolicyApi {
  /** Handles policy requests. Returns false for others. */
  answer(request: FakeRequest): boolean;
  /** Creates or updates a policy in the namespace `shop`. */
  put(name: string, spec: unknown, change?: Readonly<Record<string, unknown>>): void;
  /** Writes only the status. */
  touch(name: string): void;
  remove(name: string): void;
  /** Answers every request with this status until it is set to undefined. */
  broken: number | undefined;
  /** Serves the printer columns, as with the chart's resource definition. */
  hasColumns: boolean;
  /** The policies whose requests get no response, whatever `gets` says. */
  hanging: ReadonlySet<string>;
  /** Returns a function that restores the policies as they are now, and expires all watches. */
  snapshot(): () => void;
  /** How it treats the request for one policy. */
  gets: 'answered' | 'refused' | 'ignored';
}

interface Stored {
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly [field: string]: unknown;
}

export function createFakePolicyApi(): FakePolicyApi {
  const objects = new Map<string, Stored>();
  const watchers = new Set<(type: string, object: Stored) => void>();
  let version = 1;
  let expiredBefore = 0;
  let uids = 0;
  const history: { readonly version: number; readonly type: string; readonly object: Stored }[] = [];
  const emit = (type: string, object: Stored): void => {
    history.push({ version, type, object });
    for (const watcher of watchers) watcher(type, object);
  };
  const api: FakePolicyApi = {
    broken: undefined,
    hasColumns: false,
    hanging: new Set(),
    gets: 'answered',
    snapshot() {
      const saved = [...objects];
      return () => {
        objects.clear();
        for (const [name, object] of saved) objects.set(name, object);
        expiredBefore = ++version;
      };
    },
    answer(request) {
      const name = /\/workloadpolicies\/([^/]+)$/.exec(request.url.pathname)?.[1];
      if (name !== undefined) {
        const code = api.gets === 'refused' ? 503 : (api.broken ?? (objects.has(name) ? 200 : 404));
        if (api.gets !== 'ignored' && !api.hanging.has(name))
          request.reply(code, code === 200 ? objects.get(name) : fakeStatus(code, 'Injected'));
        return true;
      }
      if (!request.url.pathname.endsWith('/workloadpolicies')) return false;
      if (api.broken !== undefined) {
        request.reply(api.broken, { kind: 'Status', code: api.broken, message: 'broken' });
        return true;
      }
      const { searchParams } = request.url;
      if (searchParams.get('sendInitialEvents') !== null) {
        request.reply(400, { kind: 'Status', code: 400, message: 'not served' });
        return true;
      }
      const isTable = api.hasColumns && request.headers.accept?.includes('as=Table') === true;
      if (isTable && searchParams.get('watch') === null) {
        const columnDefinitions = POLICY_ROWS.columns.map((each) => ({ name: each }));
        request.reply(200, { ...toTable([...objects.values()], String(version)), columnDefinitions });
        return true;
      }
      if (searchParams.get('watch') === null) {
        request.reply(200, {
          kind: 'WorkloadPolicyList',
          metadata: { resourceVersion: String(version) },
          items: [...objects.values()],
        });
        return true;
      }
      const since = Number(searchParams.get('resourceVersion'));
      if (since < expiredBefore) {
        request.reply(410, fakeStatus(410, 'Expired'));
        return true;
      }
      const sendJson = request.watch();
      const send = (type: string, object: Stored): void =>
        sendJson(type, isTable ? toTable([object], object.metadata['resourceVersion']) : object);
      watchers.add(send);
      for (const { version: at, type, object } of history) if (at > since) send(type, object);
      request.response.on('close', () => watchers.delete(send));
      return true;
    },
    put(name, spec, change = {}) {
      const known = objects.get(name);
      const object: Stored = {
        apiVersion: API_VERSION,
        kind: WORKLOAD_POLICY_KIND,
        metadata: {
          name,
          namespace: 'shop',
          resourceVersion: String(++version),
          uid: known?.metadata['uid'] ?? `uid-${++uids}`,
          generation: Number(known?.metadata['generation'] ?? 0) + 1,
          creationTimestamp: known?.metadata['creationTimestamp'] ?? new Date(uids * 1_000).toISOString(),
          managedFields: [{ manager: 'test' }],
          ...change,
        },
        spec,
      };
      objects.set(name, object);
      emit(known === undefined ? 'ADDED' : 'MODIFIED', object);
    },
    touch(name) {
      const known = objects.get(name);
      if (known === undefined) throw new Error(`there is no policy ${name}`);
      const metadata = { ...known.metadata, resourceVersion: String(++version) };
      const object = { ...known, metadata, status: { phase: 'Ready', totalNodes: version } };
      objects.set(name, object);
      emit('MODIFIED', object);
    },
    remove(name) {
      const known = objects.get(name);
      if (known === undefined) throw new Error(`there is no policy ${name}`);
      objects.delete(name);
      emit('DELETED', { ...known, metadata: { ...known.metadata, resourceVersion: String(++version) } });
    },
  };
  return api;
}

function toTable(objects: readonly Stored[], resourceVersion: unknown): object {
  const rows = objects.map(({ metadata, spec }) => {
    const { mode, binding = {} } = spec as { mode: string; binding?: Record<string, unknown> };
    const labels = (metadata['labels'] ?? {}) as Record<string, string>;
    const cells: Record<string, unknown> = {
      Name: metadata['name'],
      Namespace: metadata['namespace'],
      UID: metadata['uid'],
      Generation: metadata['generation'],
      Mode: mode,
      'All Pods': binding['allPods'],
      Default: binding['namespaceDefault'],
      'Cluster Policy': labels[CLUSTER_POLICY_LABEL],
      'Temporary Exceptions': labels[TEMPORARY_EXCEPTIONS_KEY],
      Created: metadata['creationTimestamp'],
      Trial: binding['trial'],
      Workload: (binding['workload'] as { name: string } | undefined)?.name,
    };
    return { cells: POLICY_ROWS.columns.map((column) => cells[column] ?? null) };
  });
  return { kind: 'Table', metadata: { resourceVersion }, rows };
}

/** The spec of a policy that lets the container main start these paths. */
export function policySpec(...allowed: readonly string[]): Readonly<Record<string, unknown>> {
  return { mode: 'protect', rulesByContainer: { main: { executables: { allowed } } } };
}
