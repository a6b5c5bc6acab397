import { beforeAll, describe, expect, it } from 'vitest';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../harness/runner/eventually.ts';
import { type FaultFixture, createFaultFixture } from './fault-fixture.ts';
import { NAMESPACE } from './one-agent.ts';
import { propose } from '../../harness/controller/proposals.ts';

/** More requests than this mean that the controller does not back off. */
const MANY_REQUESTS = 100;

const started = createFaultFixture();
let fixture: FaultFixture;
beforeAll(() => {
  fixture = started();
});

describe('an API server', () => {
  it.each([
    ['throttles', { status: 429, headers: { 'retry-after': '1' } }],
    ['fails', { status: 500 }],
    ['does not answer', 'stall' as const],
    ['is cut off', 'cut' as const],
  ])('that %s is retried with backoff, and receives everything once after it recovers', async (_, fault) => {
    const policy = await fixture.boundPolicy();
    fixture.violate(policy, 1);
    await fixture.isCounted(policy, 1);
    const before = fixture.proxy.requests.length;
    fixture.proxy.setFault(() => fault);
    fixture.proxy.cutAll();
    const name = fixture.fresh();
    await propose(fixture.plane.admin.client, NAMESPACE, name, 'monitor');
    for (let occurrences = 2; occurrences <= 30; occurrences++) {
      fixture.violate(policy, occurrences);
      await sleep(100);
    }
    expect(fixture.proxy.requests.length - before).toBeLessThan(MANY_REQUESTS);
    fixture.proxy.setFault(undefined);
    fixture.proxy.cutAll();
    await fixture.isCounted(policy, 30);
    await fixture.isPromoted(name);
  });

  it('whose answers are lost counts nothing twice', async () => {
    const policy = await fixture.boundPolicy();
    // The controller may still be in the backoff of the previous test.
    fixture.violate(policy, 1);
    await fixture.isCounted(policy, 1);
    let writes = 0;
    fixture.proxy.setFault((request) =>
      request.includes(`${policy}/status`) && ++writes % 2 === 1 ? 'lost answer' : undefined,
    );
    for (let occurrences = 2; occurrences <= 20; occurrences++) {
      fixture.violate(policy, occurrences);
      await sleep(150);
    }
    await fixture.isCounted(policy, 20);
    expect(writes).toBeGreaterThan(1);
    await eventually('the entry is acknowledged', () =>
      fixture.agent.violations.acknowledged === fixture.agent.violations.sequence ? true : undefined,
    );
    expect((await fixture.statusNow(policy))?.violationCount).toBe(20);
  });
});
