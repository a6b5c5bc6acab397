import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../control-plane/port.ts';
import { type ServerProcess, startServer } from '../control-plane/server-process.ts';
import { eventually } from '../runner/eventually.ts';
import { debianRoot } from '../../../tools/host/debian-root.ts';

const PROMETHEUS = { kind: 'prometheus', title: 'Prometheus', suite: 'trixie', packages: ['prometheus'] };
const ALERTMANAGER = {
  kind: 'alertmanager',
  title: 'Alertmanager',
  suite: 'trixie',
  packages: ['prometheus-alertmanager'],
};
const READY_BUDGET_MS = 120_000;

/** The labels of a series in the result of a query. */
export type SeriesLabels = Readonly<Record<string, string>>;

/** A local Prometheus that scrapes and evaluates rules every second. */
export interface Prometheus {
  /** @throws Error if Prometheus rejects the query */
  query(expression: string): Promise<SeriesLabels[]>;
  stop(): Promise<void>;
}

export interface PrometheusOptions {
  /** Its files go into a new directory below this one. */
  readonly directory: string;
  readonly scrapeConfigs: readonly object[];
  /** The spec of a PrometheusRule. */
  readonly rules?: unknown;
  /** As `ADDRESS:PORT`. */
  readonly alertmanager?: string | undefined;
}

/** Prometheus as Debian packages it, unpacked into the cache. @returns the program's path */
export async function prometheusBinary(): Promise<string> {
  return join(await debianRoot(PROMETHEUS), 'usr/bin/prometheus');
}

/** Alertmanager as Debian packages it, unpacked into the cache. @returns the program's path */
export async function alertmanagerBinary(): Promise<string> {
  return join(await debianRoot(ALERTMANAGER), 'usr/bin/prometheus-alertmanager');
}

export async function startPrometheus(options: PrometheusOptions): Promise<Prometheus> {
  const { scrapeConfigs, rules = { groups: [] }, alertmanager } = options;
  const directory = await mkdtemp(join(options.directory, 'prometheus-'));
  await writeFile(join(directory, 'rules.json'), JSON.stringify(rules));
  const targets = alertmanager === undefined ? [] : [alertmanager];
  const { address, server } = await startOnLoopback(
    'Prometheus',
    [await prometheusBinary(), `--storage.tsdb.path=${join(directory, 'data')}`],
    directory,
    {
      global: { scrape_interval: '1s', evaluation_interval: '1s' },
      rule_files: ['rules.json'],
      alerting: { alertmanagers: [{ static_configs: [{ targets }] }] },
      scrape_configs: scrapeConfigs,
    },
  );
  return {
    async query(query) {
      const response = await fetch(`http://${address}/api/v1/query`, {
        method: 'POST',
        body: new URLSearchParams({ query }),
      });
      if (!response.ok) throw new Error(`${query}: ${await response.text()}`);
      const { data } = (await response.json()) as { data: { result: { metric: SeriesLabels }[] } };
      return data.result.map(({ metric }) => metric);
    },
    stop: async () => await server.stop(),
  };
}

/** Starts an Alertmanager without peers. Needs root. */
export async function startAlertmanager(
  parent: string,
  config: object,
): Promise<{ readonly address: string; stop(): Promise<void> }> {
  const directory = await mkdtemp(join(parent, 'alertmanager-'));
  const program = await alertmanagerBinary();
  // Debian's build reads its templates from /usr/share, so it gets that of its package in a mount namespace of its own.
  const share = join(program, '../../share');
  const withShare = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /usr/share && exec "$@"', share];
  const { address, server } = await startOnLoopback(
    'Alertmanager',
    [...withShare, program, `--storage.path=${join(directory, 'data')}`, '--cluster.listen-address='],
    directory,
    config,
  );
  return { address, stop: async () => await server.stop() };
}

async function startOnLoopback(
  program: string,
  argv: readonly string[],
  directory: string,
  config: object,
): Promise<{ readonly address: string; readonly server: ServerProcess }> {
  const [port = 0] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const file = join(directory, 'config.json');
  await writeFile(file, JSON.stringify(config));
  const flags = [`--config.file=${file}`, `--web.listen-address=${address}`];
  const server = startServer(program, [...argv, ...flags], join(directory, 'log'));
  const isReady = async (): Promise<true | undefined> => {
    server.assertRunning();
    const response = await fetch(`http://${address}/-/ready`).catch(() => undefined);
    return response?.ok === true || undefined;
  };
  try {
    await eventually(`${program} is ready`, isReady, READY_BUDGET_MS);
  } catch (cause) {
    await server.stop('SIGKILL');
    throw new Error(`${program} did not become ready: ${await server.logTail()}`, { cause });
  }
  return { address, server };
}
