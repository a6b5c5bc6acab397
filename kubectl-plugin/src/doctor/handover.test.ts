// The checks during an upgrade, when a node has a previous agent and a new agent.
import { describe, expect, it } from 'vitest';
import type { Pod } from '../base/kube-types.ts';
import { findings, healthy, known, METRICS, node, pod } from '../testing/doctor-facts.ts';
import { runtimeLines, showsOverride } from './agent-checks.ts';
import type { ClusterFacts } from './facts.ts';
import { servedNodes } from './progress.ts';
import { findStartedWithoutAgent } from './unchecked-containers.ts';

const containing = (text: string) => expect.stringContaining(text) as unknown;
const CREATED = '2026-05-31T23:58:00Z';
const STANDBY = METRICS.replace('"owner"', '"standby"').replaceAll(/(attached|nri_connected) 1/g, '$1 0');
const BARS = `${METRICS}\nruntime_enforcer_barred_agent_info{barred_pod="runtime-enforcer/new"} 1`;
const CRASHED = {
  restartCount: 2,
  state: { waiting: { reason: 'CrashLoopBackOff' } },
  lastState: { terminated: { finishedAt: '2026-05-31T23:59:00Z' } },
};

function newAgent(container: object = { restartCount: 0, state: { running: {} } }, ready = 'False'): Pod {
  const conditions = [{ type: 'Ready', status: ready, lastTransitionTime: CREATED }];
  const base = pod('new', 'n2', {
    phase: 'Running',
    startTime: CREATED,
    conditions,
    containerStatuses: [container],
  });
  return { ...base, metadata: { ...base.metadata, creationTimestamp: CREATED } };
}

/** A healthy node, and the node n2, whose previous agent is ready and has these metrics. */
function upgrading(ofPrevious: string, next?: Pod, ofNext?: string): Partial<ClusterFacts> {
  const texts = { 'agent-1': METRICS, previous: ofPrevious, ...(ofNext && { new: ofNext }) };
  return {
    nodes: known([node('n1'), node('n2')]),
    agents: known([pod('agent-1', 'n1'), ...(next ? [next] : []), pod('previous', 'n2')]),
    agentMetrics: new Map(
      Object.entries(texts).map(([name, text]) => [`runtime-enforcer/${name}`, known(text)]),
    ),
  };
}

describe('a barred pod', () => {
  it.each([
    ['that is new and has never crashed', newAgent(), '"kubectl logs -n runtime-enforcer new --tail=50"'],
    ['that crashes', newAgent(CRASHED), '"kubectl logs -n runtime-enforcer new --tail=50 --previous"'],
  ])('%s is named, with the command that tries again', async (_, next, log) => {
    const found = await findings(upgrading(BARS, next));
    expect(found).toEqual([
      {
        check: 'agents',
        severity: 'error',
        subject: 'agent runtime-enforcer/new on node n2',
        message: expect.stringMatching(
          /previous agent serves the node.*try again.*delete the pod:$/,
        ) as unknown,
        repair: 'kubectl delete pod new -n runtime-enforcer',
      },
    ]);
    expect(found[0]?.message).toContain(log);
  });

  const OUT_OF_MEMORY = { terminated: { reason: 'OOMKilled', exitCode: 137 } };
  const FAILED = { terminated: { reason: 'Error', exitCode: 1 } };
  const describeBarred = async (container: object) =>
    (await findings(upgrading(BARS, newAgent({ name: 'agent', restartCount: 1, ...container }))))[0]?.message;

  it.each([
    ['runs again', { state: { running: {} }, lastState: OUT_OF_MEMORY }],
    ['waits for its restart', { state: CRASHED.state, lastState: OUT_OF_MEMORY }],
    ['has just been killed', { state: OUT_OF_MEMORY, lastState: FAILED }],
  ])('that ran out of memory and %s gets the chart value to raise, and no log', async (_, container) => {
    const message = await describeBarred(container);
    expect(message).toMatch(/last ended with the reason OOMKilled.*agent\.resources\.limits\.memory/);
    expect(message).not.toContain('kubectl logs');
  });

  it('that ended for another reason gets that reason, and its log', async () => {
    const message = await describeBarred({ state: { running: {} }, lastState: FAILED });
    expect(message).toMatch(/last ended with the reason Error \(exit code 1\)\..*kubectl logs .* --previous/);
    expect(message).not.toContain('memory');
  });

  it('gets no reason if only an injected container has ended', async () => {
    const message = await describeBarred({ name: 'proxy', state: { running: {} }, lastState: OUT_OF_MEMORY });
    expect(message).toContain('kubectl logs');
    expect(message).not.toMatch(/last ended|memory/);
  });

  it('is not named once it is deleted', async () => {
    expect(await findings(upgrading(BARS))).toEqual([]);
  });
});

describe('a ready agent on standby', () => {
  it('does not serve its node', async () => {
    const overridden = STANDBY.replace('"none"', '"off"');
    const facts = { ...(await healthy()), ...upgrading(overridden, newAgent()) };
    expect(servedNodes(facts)).toEqual(new Set(['n1']));
    expect(showsOverride(facts, 'n2')).toBe(false);
  });

  it('is an error if the node has no other agent', async () => {
    expect(await findings(upgrading(STANDBY))).toMatchObject([
      {
        severity: 'error',
        subject: 'agent runtime-enforcer/previous on node n2',
        message: containing('standby'),
      },
    ]);
  });

  it('is a note while the new agent starts', async () => {
    expect(await findings(upgrading(STANDBY, newAgent()))).toMatchObject([
      { severity: 'note', subject: 'node n2', message: containing('not ready yet') },
    ]);
  });

  it.each([
    ['a note if the new agent has just started', '23:59:50', 'note'],
    ['an error if the new agent takes too long', '23:58:10', 'error'],
  ])('on every node is %s', async (_, time, severity) => {
    const next = newAgent({ restartCount: 0, state: { running: { startedAt: `2026-05-31T${time}Z` } } });
    const onlyNode = { nodes: known([node('n2')]), agents: known([next, pod('previous', 'n2')]) };
    const found = await findings({ ...upgrading(STANDBY, next), ...onlyNode });
    expect(found.filter(({ check }) => check === 'agents')).toMatchObject([{ severity }]);
  });

  it('does not excuse a new agent that crashes', async () => {
    expect(await findings(upgrading(STANDBY, newAgent(CRASHED)))).toMatchObject([
      { severity: 'error', message: containing('may run unchecked') },
    ]);
  });

  it('is no finding beside a new agent that works, whose runtime is shown', async () => {
    const change = upgrading(STANDBY, newAgent(undefined, 'True'), METRICS);
    expect(await findings(change)).toEqual([]);
    expect(runtimeLines({ ...(await healthy()), ...change })).toEqual([containing('NRI on')]);
  });

  it('does not hide the containers that started after the new agent had exited', async () => {
    const startedAt = (name: string, time: string) => ({
      name,
      state: { running: { startedAt: `2026-05-31T${time}Z` } },
    });
    const containerStatuses = [startedAt('before', '23:58:30'), startedAt('after', '23:59:10')];
    const boundPods = known([pod('web', 'n2', { containerStatuses })]);
    const facts = { ...(await healthy()), ...upgrading(STANDBY, newAgent(CRASHED)), boundPods };
    expect(findStartedWithoutAgent(facts)).toMatchObject([{ container: 'after' }]);
  });
});
