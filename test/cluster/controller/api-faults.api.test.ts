import { beforeAll, describe, expect, it } from 'vitest';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../harness/runner/eventually.ts';
import { type FaultFixture, createFaultFixture } from './fault-fixture.ts';
import { NAMESPACE } from './one-agent.ts';
import { propose } from '../../harness/controller/proposals.ts';

/** More requests than this mean that the controller does not back off. */
const MANY_REQUESTS = 100;

const started = createFaultFixture();
let place: FaultFixture;
beforeAll(() => {
  place = started();
});

describe('an API server', () => {
  it.each([
    ['throttles', { status: 429, headers: { 'retry-after': '1' } }],
    ['fails', { status: 500 }],
    ['does not answer', 'stall' as const],
    ['is cut off', 'cut' as const],
  ])('that %s is retried with backoff, and receives everything once after it recovers', async (_, fault) => {
    const policy = await place.boundPolicy();
    place.violate(policy, 1);
    await place.isCounted(policy, 1);
    const before = place.proxy.requests.length;
    place.proxy.setFault(() => fault);
    place.proxy.cutAll();
    const name = place.fresh();
    await propose(place.plane.admin.client, NAMESPACE, name, 'monitor');
    for (let occurrences = 2; occurrences <= 30; occurrences++) {
      place.violate(policy, occurrences);
      await sleep(100);
    }
    expect(place.proxy.requests.length - before).toBeLessThan(MANY_REQUESTS);
    place.proxy.setFault(undefined);
    place.proxy.cutAll();
    await place.isCounted(policy, 30);
    await place.isPromoted(name);
  });

  it('whose answers are lost counts nothing twice', async () => {
    const policy = await place.boundPolicy();
    // The controller may still be in the backoff of the previous test.
    place.violate(policy, 1);
    await place.isCounted(policy, 1);
    let writes = 0;
    place.proxy.setFault((request) =>
      request.includes(`${policy}/status`) && ++writes % 2 === 1 ? 'lost answer' : undefined,
    );
    for (let occurrences = 2; occurrences <= 20; occurrences++) {
      place.violate(policy, occurrences);
      await sleep(150);
    }
    await place.isCounted(policy, 20);
    expect(writes).toBeGreaterThan(1);
    await eventually('the entry is acknowledged', () =>
      place.agent.violations.acknowledged === place.agent.violations.sequence ? true : undefined,
    );
    expect((await place.statusNow(policy))?.violationCount).toBe(20);
  });
});
