import { describe, expect, it } from 'vitest';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { MAX_OBSERVED_EXCEPTIONS, NO_STATUS } from '@runtime-enforcer/api/resources/workload-policy-status';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { policyStatus } from './merge-status.ts';
import type { NodeAndState } from '@runtime-enforcer/api/status/nodes/node-status';
import { stateOfPod } from '@runtime-enforcer/api/status/workloads/workload-state';

const READY: NodeAndState = { nodeName: 'n1', code: 'Ready', message: '' };
const OF_WEB = { workload: { kind: 'Deployment', name: 'web' }, executables: { allowed: ['/data/tool'] } };
const OF_PROXY = { image: 'example.org/proxy', executables: { allowed: ['/data/tool'] } };

/** A policy for all pods whose spec has changed since the controller wrote its status. */
function edited(previous: object, next: object, { edits = 1, verdict = READY } = {}): WorkloadPolicy {
  const toPolicy = (spec: object) =>
    policyWith(
      { executables: { allowed: ['/app'] } },
      { binding: { allPods: true }, exceptions: [OF_PROXY], ...spec },
    );
  const { status } = policyStatus({
    reading: { ok: true, spec: toPolicy(previous).spec },
    generation: 1,
    before: NO_STATUS,
    verdicts: [verdict],
    weaknesses: new Map(),
    pods: 2,
    podNodes: ['n1', 'n2'],
    batches: [],
    requests: [],
    now: '2026-01-01T00:00:00Z',
  });
  const { metadata, spec } = toPolicy(next);
  return { metadata: { ...metadata, generation: 1 + edits }, spec, status };
}

/** Of the Deployments `web` and `api`. Only `api` has the image of the proxy. */
function statesUnder(policy: WorkloadPolicy): string[] {
  return ['web', 'api'].map((name) => {
    const pod = {
      node: { name: 'n1', hasReadyAgent: true },
      labels: new Map(),
      containers: ['app'],
      workload: { kind: 'Deployment', name },
      images: [['app', name === 'api' ? 'example.org/proxy:1' : 'example.org/web:1']] as const,
      isProductPod: false,
      problem: undefined,
      nowMs: 0,
    };
    return stateOfPod(pod, undefined, { namespaceWide: policy }).state;
  });
}

describe('an edit that no node has confirmed', () => {
  it.each([
    ['adds an exception', [OF_PROXY], [OF_PROXY, OF_WEB], ['unknown', 'protected']],
    ['withdraws one', [OF_PROXY, OF_WEB], [OF_PROXY], ['unknown', 'protected']],
    ['changes an end', [OF_WEB], [{ ...OF_WEB, until: '2030-01-01T00:00:00Z' }], ['unknown', 'protected']],
    ['adds one for an image', [OF_WEB], [OF_WEB, OF_PROXY], ['protected', 'unknown']],
    [
      'adds one for a container',
      [OF_WEB],
      [OF_WEB, { container: 'app', mode: 'protect' }],
      ['unknown', 'unknown'],
    ],
  ])('concerns only the pods that it covers, if it %s', (_, previous, next, states) => {
    expect(statesUnder(edited({ exceptions: previous }, { exceptions: next }))).toEqual(states);
  });

  it.each([
    ['changes the mode', edited({ mode: 'monitor' }, {})],
    [
      'changes the rules',
      edited({}, { rulesByContainer: { app: { executables: { allowed: ['/other'] } } } }),
    ],
    ['changes the binding', edited({ binding: {} }, {})],
    ['follows another one', edited({}, { exceptions: [OF_PROXY, OF_WEB] }, { edits: 2 })],
    [
      'is older than the status, as after a restore',
      edited({}, { exceptions: [OF_PROXY, OF_WEB] }, { edits: -1 }),
    ],
    [
      'follows one that the node lacks',
      edited({}, { exceptions: [OF_PROXY, OF_WEB] }, { verdict: { ...READY, code: 'Transitioning' } }),
    ],
    [
      'is of a policy with too many exceptions for a summary',
      edited({ exceptions: Array.from({ length: MAX_OBSERVED_EXCEPTIONS + 1 }, () => OF_WEB) }, {}),
    ],
  ])('concerns every pod, if it %s', (_, policy) => {
    expect(statesUnder(policy)).toEqual(['unknown', 'unknown']);
  });
});
