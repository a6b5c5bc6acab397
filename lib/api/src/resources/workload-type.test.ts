import { expect, it } from 'vitest';
import { BUILT_IN_TYPES, findWorkloadType, parseWorkloadTypes } from './workload-type.ts';

const KRUISE = { apiVersion: 'apps.kruise.io/v1beta1', kind: 'StatefulSet', resource: 'statefulsets' };
const VOLCANO = { apiVersion: 'batch.volcano.sh/v1alpha1', kind: 'Job', resource: 'jobs' };

it.each([
  ['apps/v1', 'StatefulSet', 'sts'],
  ['apps.kruise.io/v1alpha1', 'StatefulSet', 'statefulset'],
  [VOLCANO.apiVersion, 'Job', 'vcjob'],
  ['apps.kruise.io.example/v1', 'StatefulSet', undefined],
])('distinguishes kinds by their group: %s %s', (apiVersion, kind, prefix) => {
  const listed = parseWorkloadTypes(JSON.stringify([KRUISE, { ...VOLCANO, prefix: 'vcjob' }]));
  expect(findWorkloadType([...BUILT_IN_TYPES, ...listed], { apiVersion, kind })?.prefix).toBe(prefix);
});

it.each([
  [{}, 'expected a JSON list'],
  [[null], '[0].apiVersion'],
  [[{ ...KRUISE, apiVersion: 'v1' }], '[0].apiVersion'],
  [[{ ...KRUISE, resource: '../secrets' }], '[0].resource'],
  [[{ ...KRUISE, prefix: 'deploy-a' }], '[0].prefix'],
  [[KRUISE, VOLCANO], '[1].prefix: another kind uses job'],
])('rejects %j', (entries, message) => {
  expect(() => parseWorkloadTypes(JSON.stringify(entries))).toThrow(message);
});
