import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import * as fs from 'node:fs';
import { release } from 'node:os';
import { after, before, describe, it } from 'node:test';
import type { Slot } from '@runtime-enforcer/agent/containers/slot-entry';
import { decide, type ExecAttempt } from '@runtime-enforcer/api/policy/matcher';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { createPlace, type Place } from './bound-place.ts';
import { drawFrom, pick, type Draw } from './draw.ts';
import { attachments, inScope, logLines, openKernel, type Kernel } from './kernel.ts';

const TINY = `${PROGRAMS}/tiny`;
const FILE_USE = '/opt/fileuse';
const NOT_MAPPED = 'exit 66';
const ROUNDS = IS_WHOLE_SUITE ? 16 : 5;
const IMAGE_ONLY = { drift: 'Deny', imageFiles: 'All' };
const NAMES = ['own', 'namespace', 'cluster'] as const;

type Facts = Pick<ExecAttempt, 'fileState' | 'readOnlyVolume'>;

/** `/shared` is mounted read-only, and writable at `/mnt/shared`. */
const FILES: Readonly<Record<string, Facts>> = {
  '/app/listed': { fileState: 'Image' },
  '/app/other': { fileState: 'Image' },
  '/app/apt-get': { fileState: 'Image' },
  '/tmp/listed': { fileState: 'Created' },
  '/tmp/other': { fileState: 'Created' },
  '/mnt/other': { fileState: 'Volume' },
  '/tools/other': { fileState: 'Volume', readOnlyVolume: true },
  '/tools/apt': { fileState: 'Volume', readOnlyVolume: true },
  '/shared/other': { fileState: 'Volume' },
};

/** A script whose interpreter is `path`. */
function scriptFor(path: string): string {
  return `/scripts/${path.replaceAll('/', '-')}`;
}

function imageFiles(): Record<string, string> {
  const files: Record<string, string> = { [FILE_USE]: `${PROGRAMS}/fileuse` };
  for (const [index, [path, { fileState }]] of Object.entries(FILES).entries()) {
    fs.writeFileSync(`/run/script-${index}`, `#!${path}\n`, { mode: 0o755 });
    files[scriptFor(path)] = `/run/script-${index}`;
    if (fileState === 'Image') files[path] = TINY;
  }
  return { ...files, '/tools/.keep': TINY, '/shared/.keep': TINY };
}

function randomExecutables(draw: Draw): object {
  return {
    allowed: [FILE_USE],
    allowedPatterns: ['/scripts/*', ...pick(draw, [[], ['/*/listed'], ['/*/listed', '/*/other']])],
    drift: pick(draw, ['Allow', 'Deny']),
    imageFiles: pick(draw, ['Listed', 'All', 'All']),
    readOnlyVolumes: pick(draw, ['Allow', 'Deny']),
    ...pick(draw, [{}, {}, { denied: ['/app/listed'] }, { denied: ['/*/apt*', '/tmp/listed'] }]),
  };
}

for (const attachment of inScope(attachments())) {
  describe(`a container with several policies, by ${attachment}`, () => {
    let kernel: Kernel;
    let place: Place;
    let slot: Slot;

    const apply = async (index: number, executables: object, mode = 'protect'): Promise<WorkloadPolicy> => {
      const { metadata, ...rest } = policyWith({ executables }, { mode });
      const policy = { ...rest, metadata: { ...metadata, name: NAMES[index] ?? '' } };
      strictEqual((await kernel.table.apply(policy)).message, undefined);
      return policy;
    };
    const applyAll = async (executables: object): Promise<void> => {
      for (const index of NAMES.keys()) await apply(index, executables);
    };
    const bind = async (of: Place): Promise<Slot> => {
      const policies = [];
      for (const name of NAMES) {
        const answer = await kernel.table.acquire(toPolicyKey({ namespace: 'shop', name }), 'app');
        ok(answer.kind === 'enforced');
        policies.push({ policyId: answer.use.policyId });
      }
      const [{ policyId } = { policyId: 0 }, ...further] = policies;
      const { cgroupId, mountNamespace, pid, level } = of;
      return kernel.bind({ cgroupId, mountNamespace, policyId, further, learn: false, initPid: pid }, level);
    };
    const slotNumbers = (): number[] => [slot, ...(slot.further ?? [])].map((each) => each.slot);
    const totals = (): number[] =>
      slotNumbers().map((number) => {
        const value = kernel.enforcer.maps.containerCounters.lookup(
          new Uint8Array(Uint32Array.of(number).buffer),
        );
        return Number(Buffer.from(value ?? []).readBigUInt64LE());
      });
    /** The answer of a request, and the violations that it added to each policy. */
    const counted = async (...argv: readonly string[]): Promise<[string, number[]]> => {
      const start = totals();
      const answer = await place.exec(...argv);
      return [answer, totals().map((total, index) => total - (start[index] ?? 0))];
    };

    before(async () => {
      try {
        kernel = await openKernel(attachment);
        // Keeps the programs attached between the tests, because loading them takes seconds in a guest.
        kernel.enforcer.fileChecks.require('tests', ['drift', 'libraries']);
        await applyAll(IMAGE_ONLY);
      } catch (error) {
        const log = logLines.findLast((line) => line.includes('verifierLog'))?.slice(-2_000) ?? '';
        throw new Error(`${String(error)}\n${log}`, { cause: error });
      }
      place = await createPlace(kernel, `several-${attachment}`, [], { files: imageFiles() });
      strictEqual(await place.exec('tmpfs', '/tools'), 'made');
      fs.mkdirSync(`/proc/${place.pid}/root/mnt/shared`);
      for (const [path, { fileState }] of Object.entries(FILES)) {
        const copy = path.replace(/^\/shared/, '/mnt/shared');
        if (fileState !== 'Image') fs.copyFileSync(TINY, `/proc/${place.pid}/root${copy}`);
      }
      const made = await place.askAll([
        ['read-only', '/tools'],
        ['bind', '/mnt/shared', '/shared'],
        ['read-only', '/shared'],
      ]);
      deepStrictEqual(made, ['made', 'made', 'made']);
      slot = await bind(place);
    });
    after(async () => {
      await kernel.stop();
      await place.close();
    });

    it('agrees with the matcher for random policies: programs, interpreters and libraries', async () => {
      const draw = drawFrom(`${release()} ${attachment}`);
      const answers = new Set<string>();
      for (let round = 0; round < ROUNDS; round++) {
        const given = NAMES.map(() => [randomExecutables(draw), pick(draw, ['monitor', 'protect'])] as const);
        const policies = await Promise.all(given.map(([rules, mode], index) => apply(index, rules, mode)));
        for (const [path, facts] of Object.entries(FILES)) {
          for (const [loadedAs, denial, ...argv] of [
            ['Program', 'EPERM', path],
            ['Interpreter', 'EPERM', scriptFor(path)],
            ['Library', NOT_MAPPED, FILE_USE, 'exec', path, '1'],
          ] as const) {
            const attempt = { container: 'app', kind: 'file', mountNamespace: 'own', loadedAs } as const;
            const actions = policies
              .map(({ spec }) => decide(spec, { ...attempt, ...facts, path: Buffer.from(path) }))
              .map((decision) => (decision.outcome === 'violation' ? decision.action : undefined));
            const [answer, violations] = await counted(...argv);
            const what = `${loadedAs} ${path} under ${JSON.stringify(given)}`;
            strictEqual(answer, actions.includes('protect') ? denial : 'ran', what);
            const hasAdded = violations.map((count) => count > 0);
            deepStrictEqual(hasAdded, actions.map(Boolean), what);
            answers.add(`${loadedAs} ${answer}`);
          }
        }
      }
      strictEqual(answers.size, 6);
    });

    it('gives an exec one outcome, and a record for each policy that objects', async () => {
      await apply(0, { allowed: ['/app/listed'] }, 'monitor');
      await apply(1, IMAGE_ONLY);
      await apply(2, { ...IMAGE_ONLY, denied: ['/app/apt*'] });
      const { denied, monitored, allowed } = await kernel.counted(async () => {
        deepStrictEqual(await counted('/app/listed'), ['ran', [0, 0, 0]]);
        deepStrictEqual(await counted('/app/other'), ['ran', [1, 0, 0]]);
        deepStrictEqual(await counted('/app/apt-get'), ['EPERM', [1, 0, 1]]);
        deepStrictEqual(await counted('/tools/other'), ['EPERM', [1, 1, 1]]);
      });
      deepStrictEqual({ allowed, monitored, denied }, { allowed: 1, monitored: 1, denied: 2 });
      const [own = 0, namespace = 0, cluster = 0] = slotNumbers();
      await kernel.event({ text: '/app/apt-get', slot: own, mode: 'monitor', reason: 'Unlisted' });
      await kernel.event({ text: '/app/apt-get', slot: cluster, mode: 'protect', reason: 'Denied' });
      await kernel.event({ text: '/tools/other', slot: namespace, readOnlyVolume: true });
    });

    it('denies a denied path also in a mount namespace that is not checked', async () => {
      const open = { ...IMAGE_ONLY, otherMountNamespaces: 'unchecked', foreignRoot: 'Allow' };
      await applyAll(open);
      const enterCgroup = async (path: string): Promise<number> =>
        (await place.enterCgroup('execstorm', '--count', '1', path)).stdout.match(/"denied": ?1/g)?.length ??
        0;
      strictEqual(await enterCgroup(TINY), 0);
      await apply(2, { ...open, denied: [TINY] });
      ok((await enterCgroup(TINY)) > 0);
      await apply(2, IMAGE_ONLY);
      ok((await enterCgroup(`${PROGRAMS}/marker`)) > 0);
    });

    it('known gap: a denied program runs as a copy unless drift is denied', async () => {
      const rules = { imageFiles: 'All', allowedPatterns: ['/tmp/*'], denied: ['/app/other'] };
      await applyAll(rules);
      deepStrictEqual(await place.askAll([['/app/other'], ['/tmp/other']]), ['EPERM', 'ran']);
      await apply(2, { ...rules, drift: 'Deny' });
      strictEqual(await place.exec('/tmp/other'), 'EPERM');
    });

    it('keeps every policy and the writable mounts across a change of agent and maps', async () => {
      await applyAll({ ...IMAGE_ONLY, readOnlyVolumes: 'Allow' });
      await apply(2, { ...IMAGE_ONLY, readOnlyVolumes: 'Allow', denied: ['/*/apt*'] });
      const requests = ['/tools/other', '/shared/other', '/tools/apt', scriptFor('/app/apt-get')].map(
        (path) => [path],
      );
      const expected = ['ran', 'EPERM', 'EPERM', 'EPERM'];
      await kernel.stop({ release: false });
      deepStrictEqual(await place.askAll(requests), expected);
      kernel = await openKernel(attachment, { capacity: 4_096 });
      deepStrictEqual(await place.askAll(requests), expected);
      const [adopted] = await kernel.slots.adopt();
      strictEqual(adopted?.further?.length, 2);
      deepStrictEqual(adopted.writableMounts, slot.writableMounts);
      deepStrictEqual(await place.askAll(requests), expected);
    });
  });
}
