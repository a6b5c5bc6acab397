import { gzipSync } from 'node:zlib';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { MAX_VIOLATION_RECORDS } from '@runtime-enforcer/api/resources/limits';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { encodedReport, type HostileWatch } from './hostile-agent.ts';
import {
  greeting,
  type HostileNames,
  type HostileFixture,
  createHostileFixture,
  hostileViolation as violation,
  nodeState,
  violationPage as page,
} from './hostile-fixture.ts';

const NAMESPACE = 'shop';
const HUGE = 2n ** 64n - 1n;

let fixture: HostileFixture;
beforeAll(async () => {
  fixture = await createHostileFixture();
});
afterEach(async () => await fixture.end());
afterAll(async () => await fixture.stop());

async function endless(watch: HostileWatch, message: (count: number) => Buffer): Promise<void> {
  for (let count = 1; watch.isOpen; count++) await watch.send(message(count));
}

describe('an agent that lies', () => {
  it('about its node is missing, and its reports are ignored', async () => {
    const names = await fixture.against(async (watch, { policy, honestPod }) => {
      const about = { policy, pod: honestPod, nodeName: fixture.honestNode };
      const node = nodeState(fixture.honestNode);
      await watch.send(encodedReport({ node, violations: page([violation(about, { occurrences: 999 })]) }));
    });
    await fixture.waitForStatus('the report is read', names.policy, ({ nodesWithIssues }) =>
      (nodesWithIssues.get(names.nodeName)?.message ?? '').includes('reports another node name'),
    );
    const status = await fixture.unharmed(names);
    expect(status.violationCount).toBe(1);
    expect(status.nodesWithIssues.get(names.nodeName)).toMatchObject({ code: 'Missing' });
  });

  it("about other tenants' pods, and other nodes', is not accepted", async () => {
    const names = await fixture.against(async (watch, mine) => {
      await watch.send(greeting(mine));
      const lies = [
        violation(mine, { podName: mine.honestPod }),
        violation(mine, { nodeName: fixture.honestNode }),
        violation(mine, { policyName: 'bank/vault' }),
        violation(mine, { policyName: 'no-slash' }),
        ...Array.from({ length: 500 }, (_, at) =>
          violation(mine, { policyName: `${NAMESPACE}/made-up-${at}` }),
        ),
      ];
      await watch.send(
        encodedReport({ violations: page([...lies, violation(mine, { executablePath: '/bin/last' })]) }),
      );
    });
    await fixture.waitForStatus('the entry after the lies is stored', names.policy, ({ violations }) =>
      violations.some(({ executablePath }) => executablePath === '/bin/last'),
    );
    expect((await fixture.unharmed(names)).violationCount).toBe(2);
  });

  it.each([
    ['of another authority', async () => ({ authority: await foreignAuthority() })],
    ['of another pod', () => Promise.resolve({ certifiedPod: 'agent-0' })],
  ])('with a certificate %s is not read', async (_, more) => {
    const names = await fixture.against(
      async (watch, mine) => {
        await watch.send(greeting(mine));
        await watch.send(encodedReport({ violations: page([violation(mine)]) }));
      },
      await more(),
    );
    const status = await eventually('it is not confirmed', async () => {
      const current = await fixture.unharmed(names);
      const node = current.nodesTransitioning.find(({ nodeName }) => nodeName === names.nodeName);
      return node?.message?.endsWith('cannot be reached') === true ? current : undefined;
    });
    expect(status.violations.every(({ nodeName }) => nodeName === fixture.honestNode)).toBe(true);
    expect(fixture.watches()).toBe(0);
  });
});

async function foreignAuthority() {
  return await createAuthority({ commonName: 'foreign', now: new Date(), validForMs: 3_600_000 });
}

/** An otherwise valid message with invalid UTF-8. */
function notUtf8(names: HostileNames): Buffer {
  const message = encodedReport({ violations: page([violation(names, { executablePath: '/bin/QQQQ' })]) });
  Buffer.from([0xff, 0xfe, 0xc0, 0x80]).copy(message, message.indexOf('QQQQ'));
  return message;
}

const EMPTY_ENTRIES = 2_000_000;
/** Field 3 of a report, a page, of which each field 3 is an empty entry. */
function emptyEntries(): Buffer {
  const entries = Buffer.alloc(2 * EMPTY_ENTRIES, Buffer.from([0x1a, 0x00]));
  const length: number[] = [];
  for (let left = entries.length; left > 0; left = Math.floor(left / 128)) {
    length.push((left % 128) + (left >= 128 ? 128 : 0));
  }
  return Buffer.concat([Buffer.from([0x1a, ...length]), entries]);
}

const NONSENSE: readonly (readonly [string, (watch: HostileWatch, names: HostileNames) => Promise<void>])[] =
  [
    ['text that is not UTF-8', async (watch, names) => await watch.send(notUtf8(names))],
    ['a message of 5 MiB', async (watch) => await watch.send(Buffer.alloc(5 * 2 ** 20))],
    [
      'a declared length of 4 GiB',
      async (watch) => await watch.sendRaw(Buffer.from([0, 255, 255, 255, 255, 1, 2, 3])),
    ],
    ['a malformed message', async (watch) => await watch.send(Buffer.from('not a report'.repeat(100)))],
    ['a malformed frame', async (watch) => await watch.sendRaw(Buffer.alloc(2 ** 20, 0x41))],
    [
      'two million empty entries in each message',
      async (watch) => {
        const message = emptyEntries();
        await endless(watch, () => message);
      },
    ],
    [
      'counts that are out of range',
      async (watch, names) => {
        for (const sequence of [HUGE, 2n ** 63n - 1n, 2n ** 53n, 7n]) {
          for (const occurrences of [HUGE, 2n ** 53n - 1n, 0n]) {
            const entry = { sequence, violation: violation(names, { occurrences }), previousOccurrences: 0 };
            const cursor = { incarnation: `i${sequence}`, sequence };
            await watch.send(encodedReport({ violations: { cursor, entries: [entry], resync: true } }));
          }
        }
      },
    ],
    [
      'timestamps that are out of range',
      async (watch, names) => {
        const times = [-62_135_596_801, 253_402_300_800, 8.64e12, -(2 ** 52), 0];
        const entries = times.map((each, at) =>
          violation(names, {
            timestamp: { seconds: each, nanos: at },
            firstObserved: { seconds: -each, nanos: -1 },
          }),
        );
        await watch.send(encodedReport({ violations: page(entries) }));
      },
    ],
    [
      'policies with names of a megabyte',
      async (watch) =>
        await endless(watch, (count) => {
          const policies = { [`${count}/${'n'.repeat(2 ** 20)}`]: { state: 1, mode: 2, message: 'm' } };
          return encodedReport({
            policies: { cursor: { incarnation: 'p', sequence: 1 + count }, policies, more: true },
          });
        }),
    ],
    [
      'a thousand node states per second',
      async (watch, names) => {
        for (let count = 0; watch.isOpen; count++) {
          await watch.send(
            encodedReport({ node: { ...nodeState(names.nodeName), attached: count % 2 === 0 } }),
          );
          await new Promise((resolve) => setTimeout(resolve, 1));
        }
      },
    ],
  ];

describe('an agent that sends', () => {
  it.each(NONSENSE)('%s does not block other agents', async (_, nonsense) => {
    const names = await fixture.against(async (watch, mine) => {
      await watch.send(greeting(mine));
      await nonsense(watch, mine);
    });
    // The effect can take some time to appear.
    for (let round = 0; round < 4; round++) await fixture.unharmed(names);
  });

  it('a new incarnation with each page does not stop counting', async () => {
    const names = await fixture.against(async (watch, mine) => {
      await watch.send(greeting(mine));
      await endless(watch, (count) => {
        const filled = Array.from({ length: 500 }, (_, at) =>
          violation(mine, { executablePath: `/bin/${count}/${at}`, image: 'x'.repeat(1_000) }),
        );
        return encodedReport({ violations: page(filled, 1, `incarnation-${count}`) });
      });
    });
    for (let round = 0; round < 4; round++) {
      const { violations } = await fixture.countsOn(names);
      expect(violations.length).toBeLessThanOrEqual(MAX_VIOLATION_RECORDS);
    }
  });

  it('a gigabyte compressed to a megabyte does not block other agents', async () => {
    const bomb = gzipSync(Buffer.alloc(2 ** 30));
    const names = await fixture.against(async (watch) => await watch.send(bomb, true), {
      headers: { 'grpc-encoding': 'gzip' },
    });
    for (let round = 0; round < 3; round++) await fixture.unharmed(names);
  });

  it('a flood of violations stays within the limits and does not block other agents', async () => {
    const FLOOD = IS_WHOLE_SUITE ? 1_000_000 : 100_000;
    const PAGE = 1_000;
    // A slow machine sends fewer.
    const SEND_FOR_MS = 60_000;
    let sent = 0;
    const names = await fixture.against(async (watch, mine) => {
      await watch.send(greeting(mine));
      // The flood lasts until the test ends, so that every check runs during it.
      await endless(watch, () => {
        // After a long pause, the controller continues with another watch.
        const first = sent;
        sent += PAGE;
        const paths = Array.from({ length: PAGE }, (_, at) =>
          violation(mine, { executablePath: `/tmp/${first + at}` }),
        );
        return encodedReport({ violations: page(paths, 1 + first) });
      });
    });
    const start = performance.now();
    do {
      const { violations, violationCount } = await fixture.countsOn(names);
      expect(violations.length).toBeLessThanOrEqual(MAX_VIOLATION_RECORDS);
      expect(violationCount).toBeLessThanOrEqual(sent);
    } while (sent < FLOOD && performance.now() - start < SEND_FOR_MS);
    console.log(
      `${sent} violations in ${((performance.now() - start) / 1_000).toFixed(0)} s, ${(await fixture.rssMib()).toFixed(0)} MiB`,
    );
  });

  it('control characters has them stored unchanged, and escaped in Events', async () => {
    const { client } = fixture.plane.admin;
    const WORDS = '\u001b[2J\u202egnp.exe\u0000\n\u2028';
    const names = await fixture.against(async (watch, mine) => {
      await watch.send(greeting(mine));
      const words = {
        executablePath: `/bin/${WORDS}`,
        parentName: WORDS,
        image: WORDS,
        reason: WORDS,
        origin: WORDS,
      };
      await watch.send(encodedReport({ violations: page([violation(mine, words)]) }));
    });
    await fixture.unharmed(names);
    const { violations } = await fixture.waitForStatus('it is stored', names.policy, (status) =>
      status.violations.some(({ nodeName }) => nodeName === names.nodeName),
    );
    const record = violations.find(({ nodeName }) => nodeName === names.nodeName);
    expect(record).toMatchObject({ executablePath: `/bin/${WORDS}`, image: WORDS, parentName: WORDS });
    expect(record).not.toHaveProperty('reason');
    const events = await eventually('there are Events', async () => {
      const { items } = (await client.request({
        path: `/api/v1/namespaces/${NAMESPACE}/events`,
        query: { fieldSelector: `involvedObject.name=${names.policy}` },
      })) as { readonly items: readonly { readonly message: string }[] };
      return items.length > 0 ? items : undefined;
    });
    for (const { message } of events) expect(message).toMatch(/^[\x20-\x7e]*$/);
    // A user's text is escaped too.
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: names.policy }),
      patchType: 'application/merge-patch+json',
      body: { metadata: { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${record?.id}`]: WORDS } } },
    });
    const [acknowledged] = await eventually('it is acknowledged', async () => {
      const { acknowledgedViolations } = await fixture.statusNow(names.policy);
      return acknowledgedViolations.length > 0 ? acknowledgedViolations : undefined;
    });
    expect(acknowledged?.reason).toMatch(/^[\x20-\x7e]+$/);
  });
});
