// The object that `deploy` creates for each kind of workload.

import { hash } from 'node:crypto';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { NAMESPACE } from '../../../kubectl-plugin/src/testing/run-plugin.ts';
import type { ContainerSpec, WorkloadKind } from './workload-objects.ts';

export interface DeployOptions {
  /** The default is `Deployment`. */
  readonly kind?: WorkloadKind;
  readonly namespace?: string;
  /** The default is 1. The scheduler spreads the pods over the nodes. */
  readonly replicas?: number;
  /** The pods name this policy in their label. */
  readonly policy?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly nodeName?: string;
  /** Whatever its name, the pods run under gVisor. */
  readonly runtimeClassName?: string;
  /** The default is one, `app`, with the image `NAMESPACE/NAME:1`, that runs /app/server. */
  readonly containers?: readonly ContainerSpec[];
  /** Further fields of the pods' spec, such as `volumes`. No init container runs. */
  readonly podSpec?: Readonly<Record<string, unknown>>;
  /** Further fields of the workload's spec, such as `volumeClaimTemplates`. */
  readonly spec?: Readonly<Record<string, unknown>>;
  /** Further fields of the spec of a Job, or of a CronJob's Jobs, such as `ttlSecondsAfterFinished`. */
  readonly jobSpec?: Readonly<Record<string, unknown>>;
  /** The object of another operator that controls the workload. Only the reference exists. */
  readonly owner?: { readonly apiVersion: string; readonly kind: string; readonly name: string };
}

export function toManifest(name: string, options: DeployOptions): object {
  const {
    kind = 'Deployment',
    namespace = NAMESPACE,
    replicas = 1,
    policy,
    nodeName,
    runtimeClassName,
  } = options;
  const { containers = [{ name: 'app', image: `${namespace}/${name}:1` }] } = options;
  const labels: Record<string, string> = { app: name, ...options.labels };
  if (policy !== undefined) labels[POLICY_LABEL] = policy;
  const podSpec = { ...options.podSpec, containers, nodeName, runtimeClassName };
  const { owner } = options;
  const ownerReferences = owner && [
    { ...owner, uid: hash('md5', `${namespace}/${owner.kind}/${owner.name}`), controller: true },
  ];
  if (kind === 'Pod')
    return { apiVersion: 'v1', kind, metadata: { name, labels, ownerReferences }, spec: podSpec };

  const withSpec = (apiVersion: string, spec: object): object => ({
    apiVersion,
    kind,
    metadata: { name, ownerReferences },
    spec: { ...spec, ...options.spec },
  });
  const template = { metadata: { labels }, spec: podSpec };
  const selector = { matchLabels: { app: name } };
  const job = { ...options.jobSpec, template: { ...template, spec: { restartPolicy: 'Never', ...podSpec } } };
  if (kind === 'Job') return withSpec('batch/v1', job);
  if (kind === 'CronJob') return withSpec('batch/v1', { schedule: '0 3 * * *', jobTemplate: { spec: job } });
  if (kind === 'DaemonSet') return withSpec('apps/v1', { selector, template });
  return withSpec('apps/v1', { replicas, selector, template });
}
