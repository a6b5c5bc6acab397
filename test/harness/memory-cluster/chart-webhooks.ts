// The webhook configurations of the chart with its default values. chart-webhooks.test.ts compares the two, except for
// what the selectors and conditions say.

import { isDeepStrictEqual } from 'node:util';
import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  CHANGED_BY_ANNOTATION,
  CLUSTER_POLICY_LABEL,
  CLUSTER_WORKLOAD_POLICY_PLURAL as CLUSTER_POLICIES,
  GROUP,
  NAMESPACE_DEFAULT_ANNOTATION,
  PAUSE_REQUEST_ANNOTATION,
  POLICY_LABEL,
  PRODUCT,
  PROMOTE_LABEL,
  REQUIRE_POLICY_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
  WORKLOAD_POLICY_PLURAL as POLICIES,
  WORKLOAD_POLICY_PROPOSAL_PLURAL as PROPOSALS,
} from '@runtime-enforcer/api/resources/api-names';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Webhook } from '@runtime-enforcer/kube/testing/memory-webhooks';
import { CONTROLLER_USER } from './cluster-parts.ts';

export interface ChartWebhook extends Omit<Webhook, 'call'> {
  readonly path: string;
  readonly timeoutSeconds: number;
}

type Write = Parameters<NonNullable<Webhook['matches']>>[0];

const RESOURCE_PATH = 'runtimeenforcer-kubewarden-io-v1alpha1';
const NOT_EXEMPT = `kubernetes.io/metadata.name notin (kube-system,${PRODUCT})`;
const UNMANAGED = `!${CLUSTER_POLICY_LABEL}`;
const WRITES = ['CREATE', 'UPDATE'] as const;
const CHECKED_LISTS = [
  'allowedPatterns',
  'allowedLibraries',
  'allowedDrift',
  'shellCallers',
  'denied',
  'allowedShellCommands',
];
const HANDLERS = [
  ['startupProbe'],
  ['readinessProbe'],
  ['livenessProbe'],
  ['lifecycle', 'postStart'],
  ['lifecycle', 'preStop'],
];
/** The chart has two entries for these webhooks: one for the requests that must be checked, and one for the others. */
const PAIR = [
  { prefix: 'check', failurePolicy: 'Fail' },
  { prefix: 'mark', failurePolicy: 'Ignore' },
] as const;

export const CHART_WEBHOOKS: readonly ChartWebhook[] = [
  {
    name: 'mutate-workloadpolicyproposals.rancher.io',
    type: 'mutating',
    path: `/mutate-${RESOURCE_PATH}-workloadpolicyproposal`,
    failurePolicy: 'Fail',
    timeoutSeconds: 10,
    operations: ['CREATE'],
    resources: [PROPOSALS],
  },
  ...PAIR.map(({ prefix, failurePolicy }): ChartWebhook => ({
    name: `${prefix}-namespace-default.${GROUP}`,
    type: 'mutating',
    path: '/mutate-namespace-default',
    failurePolicy,
    timeoutSeconds: 5,
    operations: ['CREATE'],
    resources: ['pods'],
    namespaceSelector: `${REQUIRE_POLICY_LABEL},${NOT_EXEMPT}`,
    matches: ({ object }) =>
      !object?.metadata.labels?.[POLICY_LABEL] &&
      hasAnnotation(object, NAMESPACE_DEFAULT_ANNOTATION) === (prefix === 'check'),
  })),
  {
    name: `mark-managed-policy.${GROUP}`,
    type: 'mutating',
    path: '/mutate-managed-policy',
    failurePolicy: 'Ignore',
    timeoutSeconds: 3,
    operations: ['CREATE'],
    resources: ['pods'],
    namespaceSelector: NOT_EXEMPT,
    matches: ({ object }) => !hasAnnotation(object, 'kubernetes.io/config.mirror'),
  },
  ...PAIR.map(({ prefix, failurePolicy }): ChartWebhook => ({
    name: `${prefix}-authors.${GROUP}`,
    type: 'mutating',
    path: '/mutate-authors',
    failurePolicy,
    timeoutSeconds: 5,
    operations: WRITES,
    resources: [POLICIES, CLUSTER_POLICIES],
    matches: (write) => write.username !== CONTROLLER_USER && setsAuthor(write) === (prefix === 'check'),
  })),
  {
    name: 'validate-workloadpolicyproposals.rancher.io',
    type: 'validating',
    path: `/validate-${RESOURCE_PATH}-workloadpolicyproposal`,
    failurePolicy: 'Fail',
    timeoutSeconds: 10,
    operations: WRITES,
    resources: [PROPOSALS],
    matches: ({ object }) => object?.metadata.labels?.[PROMOTE_LABEL] !== undefined,
  },
  {
    name: 'validate-workloadpolicies.rancher.io',
    type: 'validating',
    path: `/validate-${RESOURCE_PATH}-workloadpolicy`,
    failurePolicy: 'Fail',
    timeoutSeconds: 10,
    operations: ['DELETE'],
    resources: [POLICIES],
    objectSelector: UNMANAGED,
  },
  {
    name: `validate-cluster-policy.${GROUP}`,
    type: 'validating',
    path: '/validate-allow-lists',
    failurePolicy: 'Fail',
    timeoutSeconds: 10,
    operations: WRITES,
    resources: [CLUSTER_POLICIES],
    matches: changesClusterRules,
  },
  {
    name: `validate-patterns.${GROUP}`,
    type: 'validating',
    path: '/validate-allow-lists',
    failurePolicy: 'Fail',
    timeoutSeconds: 10,
    operations: WRITES,
    resources: [POLICIES, PROPOSALS],
    objectSelector: UNMANAGED,
    matches: changesPatterns,
  },
  {
    name: `validate-paths.${GROUP}`,
    type: 'validating',
    path: '/validate-allow-lists',
    failurePolicy: 'Ignore',
    timeoutSeconds: 2,
    operations: WRITES,
    resources: [POLICIES, CLUSTER_POLICIES],
    objectSelector: UNMANAGED,
    matches: (write) =>
      changes(write, 'spec') || changes(write, 'metadata', 'labels', TEMPORARY_EXCEPTIONS_KEY),
  },
  {
    name: `validate-pod-policy-label.${GROUP}`,
    type: 'validating',
    path: '/validate-policy-label',
    failurePolicy: 'Ignore',
    timeoutSeconds: 2,
    operations: ['CREATE'],
    resources: ['pods'],
    objectSelector: POLICY_LABEL,
  },
  {
    name: `validate-workload-policy-label.${GROUP}`,
    type: 'validating',
    path: '/validate-policy-label',
    failurePolicy: 'Ignore',
    timeoutSeconds: 2,
    operations: WRITES,
    resources: ['deployments', 'daemonsets', 'statefulsets', 'replicasets', 'jobs', 'cronjobs'],
    matches: ({ object, oldObject }) =>
      !listAt(object, 'metadata', 'ownerReferences').some((owner) => at(owner, 'controller') === true) &&
      (at(templatesOf(object).at(-1), 'spec', 'nodeName') !== undefined ||
        hasExecHandler(object) ||
        namesPolicy(object) ||
        namesPolicy(oldObject)),
  },
];

function at(value: unknown, ...fields: readonly string[]): unknown {
  return fields.reduce((parent, field) => (isJsonObject(parent) ? parent[field] : undefined), value);
}

function listAt(value: unknown, ...fields: readonly string[]): readonly unknown[] {
  return (at(value, ...fields) ?? []) as readonly unknown[];
}

function changes({ object, oldObject }: Write, ...fields: readonly string[]): boolean {
  return !isDeepStrictEqual(at(object, ...fields), at(oldObject, ...fields));
}

function hasAnnotation(object: KubeObject | undefined, key: string): boolean {
  return object?.metadata.annotations?.[key] !== undefined;
}

function setsAuthor(write: Write): boolean {
  const keys = Object.keys(write.object?.metadata.annotations ?? {});
  const namesAuthor = (key: string): boolean =>
    key === CHANGED_BY_ANNOTATION ||
    key === PAUSE_REQUEST_ANNOTATION ||
    key.startsWith(ACKNOWLEDGED_BY_ANNOTATION_PREFIX) ||
    (key.startsWith(ACKNOWLEDGE_ANNOTATION_PREFIX) &&
      keys.includes(key.replace(ACKNOWLEDGE_ANNOTATION_PREFIX, ACKNOWLEDGED_BY_ANNOTATION_PREFIX)));
  return keys.some((key) => namesAuthor(key) && changes(write, 'metadata', 'annotations', key));
}

function changesClusterRules(write: Write): boolean {
  const { object, oldObject } = write;
  return (
    oldObject === undefined ||
    changes(write, 'spec', 'executables') ||
    !isDeepStrictEqual(listAt(object, 'spec', 'exceptions'), listAt(oldObject, 'spec', 'exceptions')) ||
    (at(object, 'spec', 'trial') !== undefined && changes(write, 'spec', 'trial'))
  );
}

function changesPatterns({ object, oldObject }: Write): boolean {
  const previous = listAt(oldObject, 'spec', 'exceptions');
  const isNew = (exception: unknown): boolean =>
    at(exception, 'executables') !== undefined &&
    !previous.some((each) => isDeepStrictEqual(each, exception));
  const containers = Object.keys(at(object, 'spec', 'rulesByContainer') ?? {});
  const rules = [['defaultRules'], ...containers.map((name) => ['rulesByContainer', name])];
  const lists = rules.flatMap((rule) => CHECKED_LISTS.map((list) => ['spec', ...rule, 'executables', list]));
  const isChanged = (fields: readonly string[]): boolean =>
    at(object, ...fields) !== undefined &&
    (oldObject === undefined || !isDeepStrictEqual(at(object, ...fields), listAt(oldObject, ...fields)));
  return listAt(object, 'spec', 'exceptions').some(isNew) || lists.some(isChanged);
}

/** The object, the template of its Jobs if it is a CronJob, and the template of its pods. */
function templatesOf(object: KubeObject | undefined): readonly unknown[] {
  const job = at(object, 'spec', 'jobTemplate') ?? object;
  return [object, job, at(job, 'spec', 'template')];
}

function namesPolicy(object: KubeObject | undefined): boolean {
  return templatesOf(object).some((part) => at(part, 'metadata', 'labels', POLICY_LABEL) !== undefined);
}

function hasExecHandler(object: KubeObject | undefined): boolean {
  const template = templatesOf(object).at(-1);
  const containers = ['containers', 'initContainers'].flatMap((field) => listAt(template, 'spec', field));
  return containers.some((container) =>
    HANDLERS.some((fields) => at(container, ...fields, 'exec') !== undefined),
  );
}
