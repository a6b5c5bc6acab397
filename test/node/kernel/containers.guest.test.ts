import { deepStrictEqual, notStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { rm, symlink } from 'node:fs/promises';
import { after, afterEach, before, beforeEach, describe, it } from 'node:test';
import { bindPlace, enforce, LISTED, createPlace, policyOf, type Place } from './bound-place.ts';
import { openKernel, type Kernel } from './kernel.ts';

const ALLOWED = '/usr/bin/allowed';
const FORBIDDEN = '/usr/bin/forbidden';
const MARCH = '..2026_03_01_08_00_00.1111111111';
const APRIL = '..2026_04_02_09_30_00.222222222';
/** More components than the program resolves by plain loads. */
const DEEP = `${'d/'.repeat(40)}ping.sh`;
const DENIED = 'exit 66';

async function prepare(place: Place, ...requests: readonly (readonly string[])[]): Promise<void> {
  deepStrictEqual(new Set(await place.askAll(requests)), new Set(['made']));
}

/** Mounts a volume at /health as kubelet does. Its writable source is /mnt/source. */
async function mountVolume(place: Place, date: string): Promise<void> {
  const files = [`${date}/ping.sh`, `${date}/other.sh`, `${date}/${DEEP}`, '..file', 'sub/..hidden/x'];
  await prepare(place, ...files.map((file) => ['+', ALLOWED, `/mnt/source/${file}`]));
  const source = `/proc/${place.pid}/root/mnt/source`;
  await symlink(date, `${source}/..data`);
  for (const name of ['ping.sh', 'other.sh', 'd']) await symlink(`..data/${name}`, `${source}/${name}`);
  await prepare(place, ['bind', '/mnt/source', '/health'], ['read-only', '/health']);
}

describe('two containers', () => {
  let kernel: Kernel;
  let first: Place;
  let second: Place;
  let unbinds: (() => Promise<void>)[];

  before(async () => {
    kernel = await openKernel();
    first = await createPlace(kernel, 'first');
    second = await createPlace(kernel, 'second');
    await mountVolume(first, MARCH);
    await mountVolume(second, APRIL);
  });
  after(async () => {
    await second.close();
    await first.close();
    await kernel.stop();
  });
  beforeEach(() => {
    unbinds = [];
  });
  afterEach(async () => {
    for (const unbind of unbinds) await unbind();
  });

  /** Returns the slot's number. `unchecked` protects, and allows other mount namespaces. */
  async function bind(
    place: Place,
    how: 'learn' | 'monitor' | 'protect' | 'unchecked',
    allowed: readonly string[] = LISTED,
  ): Promise<number> {
    if (how === 'learn') {
      const slot = bindPlace(kernel, place, 0, true);
      unbinds.push(() => kernel.slots.release(slot));
      return slot.slot;
    }
    const policy =
      how === 'unchecked'
        ? policyOf(place.name, 'protect', allowed, how)
        : policyOf(place.name, how, allowed);
    const bound = await enforce(kernel, place, policy);
    unbinds.push(() => bound.unbind());
    return bound.slot.slot;
  }

  it('a ConfigMap script that was learned in one runs in the other, in protect mode', async () => {
    const scripts = ['/health/ping.sh', `/health/${DEEP}`];
    await bind(first, 'learn');
    await bind(second, 'protect', scripts);
    for (const script of scripts) {
      strictEqual(await first.exec(script), 'ran');
      await kernel.event({ kind: 'learned', text: script });
      strictEqual(await second.exec(script), 'ran');
    }
    strictEqual(await second.exec('/health/other.sh'), 'EPERM');
    await kernel.event({ kind: 'violation', text: '/health/other.sh' });
  });

  it('a dated entry allows the file under every date, and nothing in a writable directory', async () => {
    await bind(second, 'protect', [`/health/${MARCH}/ping.sh`, `/tmp/${MARCH}/x`]);
    await prepare(second, ['+', ALLOWED, '/tmp/x']);
    deepStrictEqual(await second.askAll([['/health/ping.sh'], ['/tmp/x']]), ['ran', 'EPERM']);
  });

  it('only the first directory of a read-only mount is left out of a path', async () => {
    await bind(first, 'learn');
    await prepare(first, ['bind', '/mnt/source', '/writable']);
    const writable = ['ping.sh', DEEP].map((file) => `/writable/${MARCH}/${file}`);
    for (const text of ['/health/..file', '/health/sub/..hidden/x', ...writable]) {
      strictEqual(await first.exec(text), 'ran');
      await kernel.event({ kind: 'learned', text });
    }
  });

  it('a file mounted by subPath runs after an update has unlinked its source', async () => {
    await bind(first, 'protect', ['/entry']);
    await prepare(first, ['+', ALLOWED, '/mnt/entry'], ['bind', '/mnt/entry', '/entry']);
    await rm(`/proc/${first.pid}/root/mnt/entry`);
    strictEqual(await first.exec('/entry'), 'ran');
  });

  for (const [byCgroup, byNamespace, program, expected, violator] of [
    ['protect', 'learn', FORBIDDEN, DENIED, 'cgroup'],
    ['protect', 'monitor', FORBIDDEN, DENIED, 'cgroup'],
    ['protect', 'protect', ALLOWED, DENIED, 'cgroup'],
    ['monitor', 'learn', FORBIDDEN, 'ran', 'cgroup'],
    ['monitor', 'protect', FORBIDDEN, DENIED, 'namespace'],
    ['learn', 'protect', FORBIDDEN, DENIED, 'namespace'],
    ['unchecked', 'protect', FORBIDDEN, DENIED, 'namespace'],
    ['unchecked', 'protect', ALLOWED, 'ran', undefined],
  ] as const) {
    it(`cgroup of one (${byCgroup}), mount namespace of the other (${byNamespace}): ${program}`, async () => {
      const slots = { cgroup: await bind(first, byCgroup), namespace: await bind(second, byNamespace) };
      strictEqual(await first.exec('/opt/attack', 'setns', String(second.pid), program), expected);
      for (const [name, slot] of Object.entries(slots))
        strictEqual(kernel.enforcer.containerTotals(slot).violations, name === violator ? 1n : 0n, name);
    });
  }

  it('a protected task is denied in the cgroup of a container whose mount namespace is not known', async () => {
    await bind({ ...first, mountNamespace: 0 }, 'learn');
    await bind(second, 'protect');
    strictEqual((await second.enterFrom(first.cgroup, 'attack', 'plain', FORBIDDEN)).code, 66);
  });

  it('a reused inode number of a mount namespace is not taken for the container that had it', async () => {
    let isReused = false;
    // The kernel takes the lowest free number, and frees numbers in the background.
    for (let attempt = 0; attempt < 10 && !isReused; attempt++) {
      const ended = await createPlace(kernel, 'ended');
      const bound = await enforce(kernel, ended, policyOf('ended', 'protect', LISTED));
      notStrictEqual(bound.slot.namespaceSerial, 0);
      await ended.close();
      const next = await createPlace(kernel, 'next');
      isReused = next.mountNamespace === ended.mountNamespace;
      strictEqual(await next.exec(FORBIDDEN), 'ran');
      await bound.unbind();
      await next.close();
    }
    ok(isReused, 'the kernel reused no number');
  });
});
