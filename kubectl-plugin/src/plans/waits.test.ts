import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { Printer, toPlainText } from '../base/line.ts';
import { PluginError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { objectAt, POLICIES } from '../cluster/objects.ts';
import { applyPlan } from './apply-plan.ts';
import { awaitPolicy } from './waits.ts';

const PLACE = { namespace: 'shop', name: 'web' };

/** Waits for a policy that returns these statuses in order, then repeats the last. */
async function waited(statuses: readonly object[], timeout = '1m') {
  const left = [...statuses];
  const request = async ({ path }: { path: string }) => {
    if (!path.endsWith('/web')) throw new ApiError(path, 403, {});
    const status = left.length > 1 ? left.shift() : left[0];
    return await Promise.resolve({
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      status,
      metadata: { ...PLACE, generation: 2 },
      spec: { mode: 'protect', rulesByContainer: {} },
    });
  };
  let output = '';
  const notes: string[] = [];
  const terminal = {
    printer: new Printer(),
    write: (text: string) => (output += text),
    note: (line: string) => notes.push(line),
  };
  const steps = [awaitPolicy(objectAt({ ...PLACE, client: { request } as ApiClient }, POLICIES, PLACE.name))];
  await applyPlan(
    terminal as unknown as Terminal,
    { steps },
    { asks: 'never', waits: true, dryRun: 'none', timeout },
  );
  return { output, notes };
}

const counts = { totalNodes: 3, successfulNodes: 3, failedNodes: 0 };

describe('the wait for a policy', () => {
  it('prints progress until the current generation is ready', async () => {
    const { output, notes } = await waited([
      ...Array.from({ length: 6 }, () => ({ ...counts, observedGeneration: 1, phase: 'Ready' })),
      { ...counts, observedGeneration: 2, phase: 'Transitioning', successfulNodes: 1 },
      { ...counts, observedGeneration: 2, phase: 'Ready' },
    ]);
    expect(output).toBe('WorkloadPolicy "web" in namespace "shop" is in force on all 3 nodes.\n');
    expect(notes).toEqual([
      'Waiting: no node has reported the change yet.',
      'Waiting: the policy is updated on 1 of 3 nodes.',
    ]);
  }, 60_000);

  it('names the node that fails to load the policy', async () => {
    const nodesWithIssues = { 'node-1': { code: 'Failed', message: 'a table is full' } };
    const failed = { ...counts, observedGeneration: 2, phase: 'Failed', failedNodes: 1, nodesWithIssues };
    const failure: unknown = await waited([failed]).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(PluginError);
    expect(String(failure)).toContain('is not in force on 1 node ("node-1")');
    expect(toPlainText((failure as PluginError).remedy ?? '')).toContain('policy show web -n shop');
  });

  it('waits for an agent that restarts, and names its node at the timeout', async () => {
    const nodesWithIssues = { 'node-1': { code: 'Missing', message: 'the agent is not reporting' } };
    const missing = { ...counts, observedGeneration: 2, phase: 'Failed', failedNodes: 1, nodesWithIssues };
    const { output } = await waited([missing, { ...counts, observedGeneration: 2, phase: 'Ready' }]);
    expect(output).toContain('is in force on all 3 nodes');
    await expect(waited([missing], '100ms')).rejects.toThrow('1 node ("node-1")');
  });

  it('times out', async () => {
    const old = [{ ...counts, observedGeneration: 1, phase: 'Ready' }];
    await expect(waited(old, '100ms')).rejects.toThrow('not in force on all nodes yet');
  });
});
