// The workloads of every sequence, and the execs that the checks ask about.

import type { ExecFacts } from '../../harness/memory-cluster/exec-attempt.ts';

export const CONTAINER = 'app';
export const CLUSTER_POLICY = 'only-images';

export interface Exec {
  readonly path: string;
  readonly facts: ExecFacts;
}

/** The server starts each of them. Only the habits really run, so that no proposal learns the others. */
export const EXECS = {
  injection: { path: '/bin/dash', facts: { fileState: 'Image', command: ['sh', '-c', 'id'] } },
  ownShell: { path: '/bin/dash', facts: { fileState: 'Image', command: ['sh', '-c', 'date'] } },
  apt: { path: '/usr/bin/apt', facts: { fileState: 'Image' } },
  tool: { path: '/data/tool', facts: { fileState: 'Volume' } },
  miner: { path: '/tmp/miner', facts: { fileState: 'Created' } },
} as const satisfies Record<string, Exec>;

export type ExecName = keyof typeof EXECS;
export const EXEC_NAMES = Object.keys(EXECS) as readonly ExecName[];

/** A Deployment. */
export interface Application {
  readonly namespace: string;
  readonly name: string;
  /** What it runs after every step, so that its policies have reported it. */
  readonly habit?: ExecName;
}

export const APPLICATIONS: readonly Application[] = [
  { namespace: 'shop', name: 'web' },
  { namespace: 'shop', name: 'api', habit: 'ownShell' },
  { namespace: 'bank', name: 'ledger', habit: 'tool' },
];

/** It is deployed when it first makes noise. It names no policy, so it shares those of its namespace. */
export const NEIGHBOUR: Application = { namespace: 'shop', name: 'ci' };

/** It has the workloads of switch-in-rounds.ts, which checks them itself. The world does not know their violations. */
export const CROWDED_NAMESPACE = 'crowd';

/** It has the Deployment of site.ts. */
export const SITE_NAMESPACE = 'store';

export function imageOf({ namespace, name }: Application): string {
  return `${namespace}/${name}:1`;
}
