/** Ordinary events of a cluster, as changes to the series of an alert's case. None of them may start or end an alert. */
import { AGENT, AGENT_POD, agentReady, DAEMON_SET, type SeriesValues } from './alert-cases.ts';

/** `_` is a missing sample, and `stale` the mark that Prometheus writes when a series ends or a scrape fails. */
export type Sample = number | '_' | 'stale';
export type Samples = ReadonlyMap<string, readonly Sample[]>;

export interface History {
  readonly name: string;
  /** Lets the event begin at a minute. */
  apply(samples: Samples, minute: number): Samples;
}

const NEXT_AGENT = 'node="n1", pod="agent-2"';
const KERNEL_COUNTER = /recursion_misses|program="check_|violation_ring/;

/** Reads promtool's notation. Each series continues with its last sample, until it has this many. */
export function toSamples(series: SeriesValues, length: number): Samples {
  const samples = new Map<string, Sample[]>();
  for (const [name, text] of Object.entries(series)) {
    const values = text.split(' ').flatMap(expand);
    const last = values.at(-1) ?? '_';
    while (values.length < length) values.push(last === 'stale' ? '_' : last);
    samples.set(name, values);
  }
  return samples;
}

function expand(word: string): Sample[] {
  if (word === 'stale') return ['stale'];
  const [start = '', count = '0'] = word.split('x');
  if (start === '_') return Array.from({ length: Number(count) }, () => '_');
  const [first = 0, step = 0] = start.split('+').map(Number);
  return Array.from({ length: Number(count) + 1 }, (_, index) => first + index * step);
}

function interrupt(samples: Samples, minute: number, gap: readonly Sample[]): Samples {
  return new Map(
    Array.from(samples, ([name, values]) => [name, values.toSpliced(minute, gap.length, ...gap)]),
  );
}

/** Ends the series of a process, and continues them two minutes later under the names that `rename` returns. */
function replace(samples: Samples, minute: number, rename: (name: string) => string | undefined): Samples {
  const replaced = new Map(samples);
  for (const [name, values] of samples) {
    const next = rename(name);
    if (next === undefined) continue;
    const counted = values[minute - 1];
    const startsAtZero = name.includes('_total') && !KERNEL_COUNTER.test(name) && typeof counted === 'number';
    const continued = values
      .slice(minute + 2)
      .map((value) => (startsAtZero && typeof value === 'number' ? value - counted : value));
    const ended: Sample[] = [...values.slice(0, minute), 'stale'];
    if (next === name) {
      replaced.set(name, [...ended, '_', ...continued]);
    } else {
      replaced.set(name, ended);
      replaced.set(next, [...expand(`_x${minute + 2}`), ...continued]);
    }
  }
  return replaced;
}

function onOtherInstance(name: string): string {
  return name.includes('{') ? name.replace('{', '{instance="next", ') : `${name}{instance="next"}`;
}

function isOfAgent(name: string): boolean {
  return name.startsWith('runtime_enforcer_') && name.includes(AGENT);
}

function restartAgent(samples: Samples, minute: number, labels: string): Samples {
  const rename = (name: string) => (isOfAgent(name) ? name.replace(AGENT, labels) : undefined);
  const replaced = new Map(replace(samples, minute, rename));
  const started = `runtime_enforcer_start_time_seconds{${labels}}`;
  const previous = replaced.get(started)?.slice(0, minute + 2) ?? expand(`_x${minute + 2}`);
  replaced.set(started, [...previous, ...expand(`${(minute + 1) * 60}x20`)]);
  replaced.set(`runtime_enforcer_attachment_info{${labels}, adopted="adopted"}`, [
    ...expand(`_x${minute + 2}`),
    ...expand('1x20'),
  ]);
  return replaced;
}

/** From the first minute on, a node joins every two minutes. Its agent is ready after three, and it leaves after six. */
function addPassingNodes(samples: Samples, minute: number): Samples {
  const series: Record<string, string> = {};
  for (let start = Math.max(1, minute - 16); start < minute + 4; start += 2) {
    const [node, pod] = [`passing-${start}`, `AGENT-DAEMONSET-p${start}`];
    const agent = `node="${node}", pod="${pod}"`;
    const ownSeries = {
      [`kube_node_info{node="${node}"}`]: '1x7',
      [`kube_pod_info{${AGENT_POD}, ${agent}}`]: '_x1 1x5',
      [agentReady(pod)]: '_x1 0x1 1x3',
      [`runtime_enforcer_controller_silent_node{node_name="${node}"}`]: '_x1 1x1',
      [`runtime_enforcer_controller_startup_taint{node_name="${node}"}`]: '1x2',
      [`runtime_enforcer_nri_connected{${agent}}`]: '_x2 0 1x3',
      [`runtime_enforcer_attached{${agent}}`]: '_x2 1x3 0',
      [`runtime_enforcer_containers_bound_late_total{${agent}}`]: '_x2 0x4',
    };
    for (const [name, values] of Object.entries(ownSeries)) series[name] = `_x${start} ${values} stale`;
  }
  series[`kube_daemonset_status_number_unavailable{${DAEMON_SET}}`] = `1x${minute + 6}`;
  return new Map([...toSamples(series, 0), ...samples]);
}

export const HISTORIES: readonly History[] = [
  { name: 'a failed scrape', apply: (samples, minute) => interrupt(samples, minute, ['stale']) },
  // Prometheus marks no series as stale when it stops. promtool cannot also reset the state of the rules.
  {
    name: 'a restart of Prometheus',
    apply: (samples, minute) => interrupt(samples, minute, ['_', '_', '_']),
  },
  {
    name: 'a change of leader, and a restart of the collector and of kube-state-metrics',
    apply: (samples, minute) =>
      replace(samples, minute, (name) => (isOfAgent(name) ? undefined : onOtherInstance(name))),
  },
  { name: 'a restart of the agent', apply: (samples, minute) => restartAgent(samples, minute, AGENT) },
  { name: 'a rollout of the agents', apply: (samples, minute) => restartAgent(samples, minute, NEXT_AGENT) },
  { name: 'nodes that come and go', apply: addPassingNodes },
];
