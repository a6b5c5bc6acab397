import { expect, it } from 'vitest';
import { findHeldFields } from './second-owners.ts';

const IN_GIT = { defaultRules: {} };
const RULES = { 'f:spec': { 'f:defaultRules': {} } };
const WITH_EXCEPTIONS = { 'f:spec': { 'f:defaultRules': {}, 'f:exceptions': {} } };
const LAST_APPLIED = {
  'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({
    kind: 'WorkloadPolicy',
    spec: IN_GIT,
  }),
};

it.each([
  ['the plugin, under a client-side apply', 'kubectl-runtime_enforcer', 'Update', LAST_APPLIED],
  ['a later server-side apply by hand', 'kubectl', 'Apply', {}],
])('finds an exception that git lacks, from %s', (_, manager, operation, annotations) => {
  const managedFields = [
    { manager: 'argocd-controller', operation, time: '2026-01-01T00:00:00Z', fieldsV1: RULES },
    { manager, operation, time: '2026-01-02T00:00:00Z', fieldsV1: WITH_EXCEPTIONS },
  ];
  const policy = {
    metadata: { name: 'web', annotations, managedFields },
    spec: { ...IN_GIT, exceptions: [{ container: 'app', mode: 'monitor' }] },
  };
  expect(findHeldFields(policy)?.removed).toEqual(['exceptions']);
});
