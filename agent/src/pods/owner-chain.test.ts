import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { labelsOf, podOwnerKind, toOwner } from './owner-chain.ts';

const reference = (more: object = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'ReplicaSet',
  name: 'web',
  uid: 'u',
  controller: true,
  ...more,
});

describe('owners', () => {
  it.each([
    ['apps/v1', 'ReplicaSet', true],
    ['apps/v1beta1', 'ReplicaSet', false],
    ['evil/v1', 'ReplicaSet', false],
    ['apps/v1', 'Deployment', false],
    ['batch/v1', 'CronJob', false],
    ['v1', 'Node', false],
    ['argoproj.io/v1alpha1', 'Rollout', false],
  ])('of a pod may be %s %s: %s', (apiVersion, kind, isKnown) => {
    expect(podOwnerKind({ apiVersion, kind, name: 'x', uid: 'u' }) !== undefined).toBe(isKnown);
  });

  it.each([
    [undefined],
    [{}],
    [{ selector: {} }],
    [{ selector: { matchLabels: {} } }],
    [{ selector: { matchLabels: { app: 7 } } }],
    [{ selector: { matchExpressions: [{ key: 'app', operator: 'Like' }] } }],
    [{ selector: { matchLabels: { constructor: 'x' } } }],
    [{ selector: { matchLabels: { app: 'db' } } }],
  ])('with the spec %j do not select the pod', (spec) => {
    const kind = podOwnerKind(reference());
    expect(kind?.selects(toOwner({ metadata: { name: 'web' }, spec }), new Map([['app', 'web']]))).toBe(
      false,
    );
  });

  it('of any JSON are read without failing', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), fc.jsonValue(), fc.jsonValue(), (references, labels, spec) => {
        const object = {
          metadata: { name: 'p', ownerReferences: references, labels },
          spec,
        } as unknown as KubeObject;
        const kind = podOwnerKind(reference());
        const cronJob = podOwnerKind(reference({ apiVersion: 'batch/v1', kind: 'Job' }))?.owner;
        const podLabels = new Map(Object.entries(labelsOf(object)));
        kind?.selects(toOwner(object), podLabels);
        cronJob?.selects(toOwner(object), podLabels);
      }),
    );
  });
});
