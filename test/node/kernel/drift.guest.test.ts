import { deepStrictEqual, doesNotMatch, ok, strictEqual } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { FILE_HOOKS } from '@runtime-enforcer/agent/kernel/file-checks';
import { ABI_VERSION } from '@runtime-enforcer/agent/kernel/gen/abi';
import { pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { FileState } from '@runtime-enforcer/api/resources/file-state';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { eventually } from '../../harness/runner/eventually.ts';
import { bindPlace, createPlace, enforce, type Place } from './bound-place.ts';
import { OBJECTS, PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { attachments, inScope, logLines, openKernel, PIN_ROOT, type Kernel } from './kernel.ts';

const TINY = `${PROGRAMS}/tiny`;
const MARKER = `${PROGRAMS}/marker`;
const FILE_USE = '/opt/fileuse';
const DENIED = 'exit 66';
const RACES = 12;
const IMAGE_ONLY = { drift: 'Deny', imageFiles: 'All' };
/** The guest's C library and loader. */
const [LIBC = '', LOADER = ''] =
  execFileSync('ldd', ['/usr/bin/dash'], { encoding: 'utf8' }).match(/\/\S+/g) ?? [];

/** Each changes the listed file `path`. `other` is another file of the image. */
const CHANGES: Readonly<Record<string, readonly [FileState, (path: string, other: string) => void]>> = {
  overwrite: ['Modified', (path) => fs.writeFileSync(path, fs.readFileSync(MARKER))],
  append: ['Modified', (path) => fs.appendFileSync(path, 'x')],
  replace: [
    'Created',
    (path) => {
      fs.copyFileSync(MARKER, `${path}.new`);
      fs.renameSync(`${path}.new`, path);
    },
  ],
  rename: ['Modified', (path, other) => fs.renameSync(other, path)],
  copy: [
    'Created',
    (path, other) => {
      fs.rmSync(path);
      fs.copyFileSync(other, path);
    },
  ],
  link: [
    'Modified',
    (path, other) => {
      fs.rmSync(path);
      fs.linkSync(other, path);
    },
  ],
  chmod: ['Modified', (path) => fs.chmodSync(path, 0o777)],
  chown: ['Modified', (path) => fs.chownSync(path, 1, 1)],
  touch: ['Modified', (path) => fs.utimesSync(path, 1, 1)],
};

function imageFiles(): Record<string, string> {
  fs.writeFileSync('/run/script', '#!/app/interpreter\n', { mode: 0o755 });
  const names = [
    ...Object.keys(CHANGES).flatMap((name) => [name, `${name}-other`]),
    ...Array.from({ length: RACES }, (_, index) => `race-${index}`),
    ...'interpreter covered unchanged'.split(' '),
  ];
  return {
    ...Object.fromEntries(names.map((name) => [`/app/${name}`, TINY])),
    [FILE_USE]: `${PROGRAMS}/fileuse`,
    [LIBC]: LIBC,
    [LOADER]: LOADER,
    '/bin/sh': '/usr/bin/dash',
    '/app/script': '/run/script',
  };
}

for (const attachment of inScope(attachments())) {
  describe(`files that are not from the image, by ${attachment}`, () => {
    let kernel: Kernel;
    let place: Place;
    let bound: Awaited<ReturnType<typeof enforce>>;

    const inside = (path: string, of = place): string => `/proc/${of.pid}/root${path}`;
    const apply = async (executables: object, mode = 'protect'): Promise<WorkloadPolicy> => {
      const policy = policyWith({ executables }, { mode });
      strictEqual((await kernel.table.apply(policy)).message, undefined);
      return policy;
    };
    const use = (mode: string, path: string): Promise<string> => place.exec(FILE_USE, mode, path, '1');
    const attachedHooks = async (): Promise<string[]> => {
      await kernel.enforcer.fileChecks.reconcile();
      return FILE_HOOKS.filter((hook) => fs.existsSync(pinDirectory(PIN_ROOT, ABI_VERSION).link(hook)));
    };

    before(async () => {
      try {
        kernel = await openKernel(attachment);
        deepStrictEqual(await attachedHooks(), []);
        place = await createPlace(kernel, `drift-${attachment}`, [], { files: imageFiles() });
        bound = await enforce(kernel, place, policyWith({ executables: IMAGE_ONLY }));
      } catch (error) {
        const log = logLines.findLast((line) => line.includes('verifierLog'))?.slice(-2_000) ?? '';
        throw new Error(`${String(error)}\n${log}`, { cause: error });
      }
      // Keeps the programs attached between the tests, because loading them takes seconds in a guest.
      kernel.enforcer.fileChecks.require('tests', ['drift', 'libraries']);
      for (const path of ['/tmp/new', '/tmp/lib-1.so', '/mnt/new', '/mnt/listed'])
        fs.copyFileSync(MARKER, inside(path));
    });
    after(async () => {
      await kernel.stop();
      await place.close();
    });

    for (const [name, [fileState, change]] of Object.entries(CHANGES)) {
      it(`denies a listed file after a change through /proc/PID/root: ${name}`, async () => {
        const path = `/app/${name}`;
        await apply({ drift: 'Deny', allowed: [path] });
        strictEqual(await place.exec(path), 'ran');
        change(inside(path), inside(`${path}-other`));
        strictEqual(await place.exec(path), 'EPERM');
        strictEqual(
          (await kernel.event({ text: path, reason: 'Changed', loadedAs: 'Program' })).fileState,
          fileState,
        );
      });
    }

    it('denies a listed file that the container overwrites or mounts over', async () => {
      await apply({ ...IMAGE_ONLY, allowed: ['/usr/bin/allowed', '/app/covered'] });
      strictEqual(
        await place.exec('/opt/attack', 'overwrite', '/usr/bin/forbidden', '/usr/bin/allowed'),
        DENIED,
      );
      deepStrictEqual(await place.askAll([['bind', '/tmp/new', '/app/covered'], ['/app/covered']]), [
        'made',
        'EPERM',
      ]);
      fs.writeFileSync('/proc/sys/vm/drop_caches', '2');
      strictEqual(await place.exec('/usr/bin/allowed'), 'EPERM');
    });

    it('known gap: a listed file on a volume runs, even if the container wrote it', async () => {
      await apply({ ...IMAGE_ONLY, allowed: ['/mnt/listed'] });
      deepStrictEqual(await place.askAll([['/mnt/listed'], ['/mnt/new']]), ['ran', 'EPERM']);
    });

    it("denies a script's interpreter that was changed, or replaced by a link to a volume", async () => {
      await apply({ drift: 'Deny', allowed: ['/app/script'] });
      strictEqual(await place.exec('/app/script'), 'ran');
      fs.copyFileSync(MARKER, inside('/app/interpreter'));
      strictEqual(await place.exec('/app/script'), 'EPERM');
      await kernel.event({ text: '/app/interpreter', reason: 'Changed', loadedAs: 'Interpreter' });
      fs.rmSync(inside('/app/interpreter'));
      fs.symlinkSync('/mnt/new', inside('/app/interpreter'));
      strictEqual(await place.exec('/app/script'), 'EPERM');
    });

    it('denies a new program through the loader, and a preloaded library', async () => {
      await apply(IMAGE_ONLY);
      fs.copyFileSync('/usr/bin/dash', inside('/tmp/dynamic'));
      fs.copyFileSync(LIBC, inside('/tmp/preload.so'));
      strictEqual(await place.exec(LOADER, '/bin/sh', '-c', ':'), 'ran');
      strictEqual(await place.exec(LOADER, '/tmp/dynamic', '-c', ':'), 'exit 127');
      await place.exec('/bin/sh', '-c', 'LD_PRELOAD=/tmp/preload.so /bin/sh -c :');
      await kernel.event({
        text: '/tmp/preload.so',
        reason: 'Changed',
        loadedAs: 'Library',
        mode: 'protect',
      });
    });

    it('denies every way to make a mapped file executable, and nothing else', async () => {
      await apply(IMAGE_ONLY);
      for (const mode of ['exec', 'protect', 'implied']) {
        const answers = [
          await use(mode, '/app/unchanged'),
          await use(mode, '/tmp/new'),
          await use(mode, '/mnt/new'),
        ];
        deepStrictEqual(answers, ['ran', DENIED, DENIED], mode);
      }
      deepStrictEqual([await use('read', '/tmp/new'), await use('anonymous', '/tmp/new')], ['ran', 'ran']);
      strictEqual(await use('memfd', 'jit'), DENIED);
      await kernel.event({ text: '/memfd:jit', reason: 'Memfd', loadedAs: 'Library' });
      await apply({ ...IMAGE_ONLY, memoryFiles: 'Allow', allowedLibraries: ['/tmp/**'] });
      deepStrictEqual(
        [await use('memfd', 'jit'), await use('protect', '/tmp/new'), await use('exec', '/mnt/new')],
        ['ran', 'ran', DENIED],
      );
    });

    it('takes anonymous huge pages for anonymous memory, but not a memory file with huge pages', async () => {
      await apply(IMAGE_ONLY);
      strictEqual(await use('huge', 'code'), 'ran');
      strictEqual(await use('huge-memfd', 'anon_hugepage'), DENIED);
      await kernel.event({ text: '/memfd:anon_hugepage', reason: 'Memfd', loadedAs: 'Library' });
    });

    it('passes a shared mapping of a memory file, unless memoryFiles is written', async () => {
      const map = (): Promise<string[]> =>
        place.askAll(['jit', 'jit-late', 'memfd', 'memfd-late'].map((mode) => [FILE_USE, mode, 'code', '1']));
      await apply(IMAGE_ONLY);
      deepStrictEqual(await map(), ['ran', 'ran', DENIED, DENIED]);
      await apply({ ...IMAGE_ONLY, memoryFiles: 'Deny' });
      deepStrictEqual(await map(), [DENIED, DENIED, DENIED, DENIED]);
      await kernel.event({ text: '/memfd:code', reason: 'Memfd', loadedAs: 'Library', sharedMapping: true });
    });

    it('exempts single paths from drift, which still need another rule', async () => {
      const paths = ['/tmp/exempt', '/tmp/run-1', '/tmp/unlisted', '/tmp/new'];
      for (const path of paths.slice(0, -1)) fs.copyFileSync(TINY, inside(path));
      const allowedDrift = ['/tmp/exempt', '/tmp/run-*', '/tmp/unlisted'];
      await apply({ ...IMAGE_ONLY, allowed: ['/tmp/exempt', '/tmp/run-1', '/tmp/new'], allowedDrift });
      deepStrictEqual(await place.askAll(paths.map((path) => [path])), ['ran', 'ran', 'EPERM', 'EPERM']);
      strictEqual(await use('exec', '/tmp/exempt'), DENIED);
    });

    it('learns the state of programs, and the libraries and interpreters that are not from the image', async () => {
      const own = await createPlace(kernel, `learned-${attachment}`, [], { files: imageFiles() });
      const learning = bindPlace(kernel, own, 0, true);
      const { slot, generation } = learning;
      for (const path of ['/tmp/lib.so', '/mnt/lib.so', '/tmp/tool', '/app/interpreter'])
        fs.copyFileSync(TINY, inside(path, own));
      const mappings = [
        ['exec', LIBC],
        ['exec', '/tmp/lib.so'],
        ['protect', '/mnt/lib.so'],
        ['memfd', 'jit'],
      ].map((each) => [FILE_USE, ...each, '1']);
      const answers = await own.askAll([...mappings, ['/bin/sh', '-c', ':'], ['/app/script'], ['/tmp/tool']]);
      deepStrictEqual([...new Set(answers)], ['ran']);
      await kernel.event({ kind: 'learned', text: '/tmp/tool', slot, generation });
      deepStrictEqual(
        kernel.events
          .filter((each) => each.slot === slot && each.generation === generation)
          .map(({ path, loadedAs, fileState, reason = '' }) =>
            `${Buffer.from(path).toString()} ${loadedAs} ${fileState} ${reason}`.trim(),
          ),
        [
          `${FILE_USE} Program Image`,
          '/tmp/lib.so Library Created',
          '/mnt/lib.so Library Volume',
          '/memfd:jit Library Volume Memfd',
          '/bin/sh Program Image',
          '/app/script Program Image',
          '/app/interpreter Interpreter Modified',
          '/tmp/tool Program Created',
        ],
      );
      await kernel.slots.release(learning);
      await own.close();
    });

    it('reports a script given as an argument, and not a file that is read as data', async () => {
      await apply(IMAGE_ONLY);
      for (const path of ['/tmp/data', '/tmp/downloaded.sh'])
        fs.writeFileSync(inside(path), 'read line < /tmp/data\n');
      strictEqual(await place.exec('/bin/sh', '-c', 'read line < /tmp/data'), 'ran');
      strictEqual(await place.exec('/bin/sh', '-e', '/tmp/downloaded.sh'), 'ran');
      await kernel.event({
        text: '/tmp/downloaded.sh',
        reason: 'Changed',
        loadedAs: 'Script',
        mode: 'monitor',
      });
      strictEqual(kernel.events.filter(({ loadedAs }) => loadedAs === 'Script').length, 1);
    });

    it('counts each violation once in monitor mode, and denies nothing under an override', async () => {
      await apply(IMAGE_ONLY, 'monitor');
      const total = (): bigint => kernel.enforcer.containerTotals(bound.slot.slot).violations;
      const start = total();
      deepStrictEqual(
        [await place.exec('/tmp/new'), await use('exec', '/tmp/new'), total() - start],
        ['ran', 'ran', 2n],
      );
      await apply(IMAGE_ONLY);
      for (const override of ['monitor', 'off', 'none'] as const) {
        kernel.enforcer.setOverride(override);
        strictEqual(await use('exec', '/tmp/new'), override === 'none' ? DENIED : 'ran');
      }
    });

    it('never runs content that is written during the exec', async () => {
      await apply(IMAGE_ONLY);
      const races = Array.from({ length: RACES }, (_, index) => [
        FILE_USE,
        'race',
        `/app/race-${index}`,
        String(index * 1_700),
      ]);
      deepStrictEqual([...new Set(await place.askAll(races))], [DENIED]);

      await eventually('the output of the races', () =>
        place.output().split('exec: EPERM').length > RACES ? true : undefined,
      );
      doesNotMatch(place.output(), /marker: ran/);
    });

    it('distinguishes a change of metadata where the overlay does, other overlays, and still learns', async () => {
      await apply(IMAGE_ONLY);
      const other = await createPlace(kernel, `metacopy-${attachment}`, [], {
        options: 'metacopy=on',
        files: { '/bin/busybox': OBJECTS.busybox },
      });
      const slot = bindPlace(kernel, other, bound.slot.policyId, true);
      try {
        deepStrictEqual(await kernel.counted(() => other.exec('/usr/bin/allowed')), { allowed: 1 });
        await kernel.event({ kind: 'learned', text: '/usr/bin/allowed', slot: slot.slot });
        fs.chmodSync(inside('/usr/bin/allowed', other), 0o700);
        strictEqual(await other.exec('/usr/bin/allowed'), 'EPERM');
        await kernel.event({ text: '/usr/bin/allowed', fileState: 'Metadata' });
        strictEqual(await other.exec(inside('/app/unchanged')), 'EPERM');
        // In an overlay of the container's own, no file has an upper copy.
        fs.copyFileSync(MARKER, inside('/mnt/own', other));
        strictEqual(
          await other.exec(
            '/bin/busybox',
            'mount',
            '-t',
            'overlay',
            '-o',
            'lowerdir=/mnt:/opt',
            'own',
            '/tmp',
          ),
          'ran',
        );
        strictEqual(await other.exec('/tmp/own'), 'EPERM');
        await kernel.event({ text: '/tmp/own', fileState: 'Volume' });
      } finally {
        await kernel.slots.release(slot);
        await other.close();
      }
    });

    it('keeps denying across a change of agent and maps, and detaches with the last policy', async () => {
      const policy = await apply({ ...IMAGE_ONLY, allowedLibraries: ['/tmp/lib-*.so', '/tmp/exact.so'] });
      await kernel.stop({ release: false });
      strictEqual(await use('exec', '/tmp/new'), DENIED);
      kernel = await openKernel(attachment, attachment === 'lsm' ? { capacity: 4_096 } : {});
      deepStrictEqual([await use('exec', '/tmp/new'), await use('exec', '/tmp/lib-1.so')], [DENIED, 'ran']);
      const [slot] = await kernel.slots.adopt();
      ok(kernel.table.inherit(toPolicyKey(policy.metadata), 'app', slot?.policyId ?? 0));
      strictEqual(kernel.table.state(toPolicyKey(policy.metadata))?.digest, policyDigest(policy.spec));
      deepStrictEqual(await attachedHooks(), FILE_HOOKS);
      await apply({ imageFiles: 'All' });
      deepStrictEqual(await attachedHooks(), []);
    });
  });
}
