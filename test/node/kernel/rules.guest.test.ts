import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { release } from 'node:os';
import { after, afterEach, before, describe, it } from 'node:test';
import { decide } from '@runtime-enforcer/api/policy/matcher';
import {
  findExcessShape,
  parsePathPattern,
  type PathPattern,
} from '@runtime-enforcer/api/paths/path-pattern';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { policyWith, rulesIn } from '@runtime-enforcer/api/testing/rules-example';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { bindPlace, createPlace, enforce, LISTED, type Place } from './bound-place.ts';
import { drawFrom, pick, type Draw } from './draw.ts';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { openKernel, type Kernel } from './kernel.ts';

const SOURCE = '/usr/bin/allowed';
const FORBIDDEN = '/usr/bin/forbidden';
const HOST_FILE = `${PROGRAMS}/tiny`;
const RANDOM_PATHS = 300;
const RANDOM_LISTS = IS_WHOLE_SUITE ? 3 : 1;

describe('patterns, host files and modes', () => {
  let kernel: Kernel;
  let place: Place;
  let bound: Awaited<ReturnType<typeof enforce>> | undefined;

  const unbind = async (): Promise<void> => {
    await bound?.unbind();
    bound = undefined;
  };
  const bind = async (...rules: Parameters<typeof policyWith>) => {
    await unbind();
    bound = await enforce(kernel, place, policyWith(...rules));
    return bound.slot;
  };
  const create = async (paths: readonly string[]): Promise<void> =>
    deepStrictEqual([...new Set(await place.askAll(paths.map((path) => ['+', SOURCE, path])))], ['made']);
  /** Returns the paths that ran. All others must have been denied. */
  const running = async (paths: readonly string[]): Promise<string[]> => {
    const answers = await place.askAll(paths.map((path) => [path]));
    deepStrictEqual(
      answers.filter((answer) => answer !== 'ran' && answer !== 'EPERM'),
      [],
    );
    return paths.filter((_, index) => answers[index] === 'ran');
  };
  /** The number of execs that the kernel denied. */
  const denials = async (...argv: string[]): Promise<number> =>
    (await kernel.counted(() => place.exec(...argv)))['denied'] ?? 0;

  before(async () => {
    kernel = await openKernel();
    place = await createPlace(kernel, 'rules');
  });
  afterEach(unbind);
  after(async () => {
    await place.close();
    await kernel.stop();
  });

  it('matches patterns at each of their limits', async () => {
    const patterns = [
      `/${'d'.repeat(246)}/*`,
      `/tmp${'/e'.repeat(121)}e/**`,
      `/affix/${'p'.repeat(63)}*${'s'.repeat(63)}`,
      `/far/*${'/a'.repeat(30)}/x*`,
      `/l/*/${'m'.repeat(249)}/${'n'.repeat(248)}/*`,
      ...Array.from({ length: 16 }, (_, index) => `/shapes/${'k'.repeat(index)}_*`),
    ];
    const paths = [
      ...patterns.map((pattern) => pattern.replaceAll(/\*+/g, 'v')),
      `/shapes/_${'v'.repeat(254)}`,
    ];
    await create(paths);
    await bind({ executables: { allowedPatterns: patterns } });
    deepStrictEqual(await running([...paths, FORBIDDEN]), paths);
  });

  it('agrees with the matcher of api/ on random patterns', async () => {
    const draw = drawFrom(release());
    const paths = [...new Set(Array.from({ length: RANDOM_PATHS }, () => randomPath(draw)))];
    await create(paths);
    for (let list = 0; list < RANDOM_LISTS; list++) {
      const rules = { executables: { allowedPatterns: randomPatterns(draw, paths) } };
      await bind(rules);
      const { spec } = policyWith(rules);
      const attempt = { kind: 'file', mountNamespace: 'own' } as const;
      const expected = paths.filter(
        (path) => decide(rulesIn(spec), { ...attempt, path: Buffer.from(path) }).outcome === 'allowed',
      );
      deepStrictEqual(await running(paths), expected);
      ok(expected.length > 10 && expected.length < paths.length, `${expected.length} paths match`);
    }
  });

  it('matches a script of a ConfigMap without its dated directory', async () => {
    const paths = ['/scripts/..2026_03_01_08_00_00.1/a.sh', '/tmp/..2026_03_01_08_00_00.1/a.sh'];
    await place.exec('tmpfs', '/scripts');
    await create(paths);
    await place.exec('read-only', '/scripts');
    await bind({ executables: { allowedPatterns: ['/*/*.sh'] } });
    deepStrictEqual(await running(paths), paths.slice(0, 1));
  });

  it('takes a star in an exact path literally, and no pattern allows a file without a name', async () => {
    await bind({ executables: { allowed: ['/usr/bin/*'], allowedPatterns: ['/opt/*'] } });
    strictEqual(await denials(FORBIDDEN), 1);
    await bind({ executables: { allowedPatterns: ['/**'] } });
    strictEqual(await denials(FORBIDDEN), 0);
    strictEqual(await denials('/opt/attack', 'memfd-sealed', FORBIDDEN), 1);
    strictEqual(await denials(`/proc/1/root${HOST_FILE}`), 1);
  });

  it('learns, reports and allows host files, but not the mounts of the container', async () => {
    const ways = [[`/proc/1/root${HOST_FILE}`], ['/opt/attack', 'setns', '1', HOST_FILE]];
    for (const argv of ways) {
      const learning = bindPlace(kernel, place, 0, true);
      await place.exec(...argv);
      await kernel.event({
        kind: 'learned',
        text: HOST_FILE,
        foreignRoot: true,
        generation: learning.generation,
      });
      await kernel.slots.release(learning);
    }
    await bind({ executables: { allowed: [...LISTED, HOST_FILE] } });
    for (const argv of ways) strictEqual(await denials(...argv), 1);
    for (const reason of ['ForeignMount', 'OtherMountNamespace'] as const)
      await kernel.event({ kind: 'violation', text: HOST_FILE, foreignRoot: true, reason });
    await bind({ executables: { allowed: LISTED, foreignRoot: 'Allow' } });
    for (const argv of ways) strictEqual(await denials(...argv), 0);
    strictEqual(await denials(FORBIDDEN), 1);
    strictEqual(await denials('/opt/attack', 'user-bind', FORBIDDEN, SOURCE), 1);
    strictEqual(await denials('/opt/attack', 'open-tree', '/usr', 'bin/allowed'), 1);
    strictEqual(await denials('/opt/attack', 'setns', '1', `/proc/${place.pid}/root${FORBIDDEN}`), 1);
  });

  it("prefers the container's mode to the policy's", async () => {
    await bind({ mode: 'monitor' });
    strictEqual(await denials(FORBIDDEN), 0);
    await bind({ mode: 'protect' }, { mode: 'monitor' });
    strictEqual(await denials(FORBIDDEN), 1);
  });

  it('monitors a canary only during the window, which the kernel ends', async () => {
    const until = (ms: number) => ({ allowPodMonitorUntil: new Date(Date.now() + ms).toISOString() });
    const slot = await bind({}, until(3_600_000));
    strictEqual(await denials(FORBIDDEN), 1);
    const canary = kernel.bind({ ...slot, canary: true }, place.level);
    await kernel.slots.release(slot);
    strictEqual(await denials(FORBIDDEN), 0);
    await kernel.table.apply(policyWith({}));
    strictEqual(await denials(FORBIDDEN), 1);
    const window = until(2_000);
    await kernel.table.apply(policyWith({}, window));
    await eventually('the window ends', async () => (await denials(FORBIDDEN)) === 1 || undefined);
    ok(Date.now() > Date.parse(window.allowPodMonitorUntil) - 1_000);
    await kernel.slots.release(canary);
  });

  it('ends an opening without an agent, and not before its time', async () => {
    const opening = (endMs: number) => ({
      exceptions: [{ mode: 'monitor', until: new Date(endMs).toISOString() }],
    });
    const rules = { executables: { allowed: [SOURCE] } };
    const { slot } = await enforce(kernel, place, policyWith(rules, opening(Date.now() + 3_600_000)));
    strictEqual(await denials(FORBIDDEN), 0);
    await kernel.table.apply(policyWith({}));
    strictEqual(await denials(FORBIDDEN), 1);
    const endMs = Date.now() + 4_000;
    await kernel.table.apply(policyWith(rules, opening(endMs)));
    await kernel.stop({ release: false });
    try {
      await eventually(
        'the opening ends',
        async () => (await running([FORBIDDEN])).length === 0 || undefined,
      );
      ok(Date.now() > endMs - 1_000);
      deepStrictEqual(await running([SOURCE]), [SOURCE]);
    } finally {
      kernel = await openKernel();
      await kernel.slots.adopt();
      await kernel.slots.release(slot);
      await kernel.table.dropInherited();
    }
  });

  it('keeps patterns and windows through a restart with new maps, and leaves nothing behind', async () => {
    const paths = ['/kept/a.sh', '/kept/run-1', '/git/a/main/b/c'];
    await create(paths);
    const rules = { executables: { allowedPatterns: ['/kept/*.sh', '/kept/run-*', '/git/*/main/**'] } };
    const policy = policyWith(rules, { allowPodMonitorUntil: '2100-01-01T00:00:00Z' });
    const { slot: first } = await enforce(kernel, place, policy);
    kernel.bind({ ...first, canary: true }, place.level);
    await kernel.slots.release(first);
    await kernel.stop({ release: false });
    kernel = await openKernel(undefined, { capacity: 4_096 });
    const { allowed, monitored } = await kernel.counted(() => running([...paths, SOURCE]));
    deepStrictEqual({ allowed, monitored }, { allowed: paths.length, monitored: 1 });
    const [slot] = await kernel.slots.adopt();
    ok(slot);
    const use = kernel.table.inherit('shop/web', 'app', slot.policyId);
    strictEqual(kernel.table.state('shop/web')?.paths, paths.length);
    strictEqual((await kernel.table.apply(policy)).digest, policyDigest(policy.spec));
    await kernel.slots.release(slot);
    use?.release();
    await kernel.table.remove('shop/web');
    await kernel.table.settled();
    const { maps } = kernel.enforcer;
    for (const { map } of maps.allowed) strictEqual((await map.entries()).count, 0);
    ok(new Int32Array(maps.patternHints.mmap()).every((half) => half === 0));
  });
});

/** Only file names end with `f`, so that no file is the directory of another. */
function randomPath(draw: Draw): string {
  const name = (): string =>
    pick(draw, ['a', 'ab', 'aba', 'b.', 'ä', '0.a', 'abababa', 'abababab', 'ab'.repeat(20)]);
  return `/r${draw(8)}/${Array.from({ length: 1 + draw(6) }, name).join('/')}f`;
}

/** Patterns that are cut from the paths. Prefix and suffix may overlap, so that some nearly match. */
function randomPatterns(draw: Draw, paths: readonly string[]): PathPattern[] {
  const patterns = new Set<PathPattern>();
  while (patterns.size < 60) {
    const names = pick(draw, paths).split('/');
    if (draw(3) === 0 && names.length > 3) names.splice(3 + draw(names.length - 2), Infinity, '**');
    for (let stars = draw(3); stars > 0; stars--) {
      const index = 1 + draw(names.length - 1);
      const name = names[index] ?? '';
      names[index] = `${name.slice(0, draw(name.length + 1))}*${name.slice(draw(name.length + 1))}`;
    }
    const pattern = parsePathPattern(names.join('/'));
    if (pattern.ok && findExcessShape([...patterns, pattern.value]) === undefined)
      patterns.add(pattern.value);
  }
  return [...patterns];
}
