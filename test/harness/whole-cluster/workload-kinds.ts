import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadKind } from '@runtime-enforcer/api/resources/workload';
import { TOOLBOX_IMAGE } from '../images/names.ts';
import { LS, SHELL, SLEEP } from './workload.ts';

/** Runs allowed programs in a loop, slowly enough for many pods on an emulated node. */
export const LISTED_WORK = `while true; do ${LS} / > /dev/null; ${SLEEP} 5; done`;

/** A container of the test image that runs a script. */
export function container(name: string, script: string, more: object = {}): object {
  return { name, image: TOOLBOX_IMAGE, command: [SHELL, '-c', script], ...more };
}

interface PodOptions {
  /** Omit for a pod without a policy. */
  readonly policy?: string;
  /** Overrides of the pod spec. */
  readonly spec?: object;
}

/** A pod template with one container, `main`, that runs allowed programs. */
export function createPodTemplate(app: string, { policy, spec = {} }: PodOptions) {
  return {
    metadata: { name: app, labels: { app, ...(policy !== undefined && { [POLICY_LABEL]: policy }) } },
    spec: { terminationGracePeriodSeconds: 0, containers: [container('main', LISTED_WORK)], ...spec },
  };
}

/** A pod without an owner. */
export function createBarePod(name: string, options: PodOptions): object {
  return { apiVersion: 'v1', kind: 'Pod', ...createPodTemplate(name, options) };
}

/** The kinds that {@link workload} supports. */
export const KINDS = [
  'Deployment',
  'StatefulSet',
  'DaemonSet',
  'Job',
  'CronJob',
] as const satisfies readonly WorkloadKind[];

/** A workload of any kind, whose pods have the label `app` with its name. */
export function workload(
  kind: (typeof KINDS)[number],
  name: string,
  options: PodOptions & { readonly replicas?: number },
): object {
  const template = createPodTemplate(name, options);
  const forever = { selector: { matchLabels: { app: name } }, template };
  const once = {
    backoffLimit: 0,
    template: { ...template, spec: { ...template.spec, restartPolicy: 'Never' } },
  };
  const metadata = { name };
  switch (kind) {
    case 'Deployment':
      return { apiVersion: 'apps/v1', kind, metadata, spec: { ...forever, replicas: options.replicas ?? 1 } };
    case 'StatefulSet':
      return { apiVersion: 'apps/v1', kind, metadata, spec: { ...forever, serviceName: name } };
    case 'DaemonSet':
      return { apiVersion: 'apps/v1', kind, metadata, spec: forever };
    case 'Job':
      return { apiVersion: 'batch/v1', kind, metadata, spec: once };
    case 'CronJob':
      return {
        apiVersion: 'batch/v1',
        kind,
        metadata,
        spec: { schedule: '* * * * *', concurrencyPolicy: 'Forbid', jobTemplate: { spec: once } },
      };
  }
}
