import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { after, before, beforeEach, describe, it } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { readRunningPrograms } from '@runtime-enforcer/agent/containers/running-programs';
import { u32 } from '@runtime-enforcer/agent/kernel/bytes';
import { INIT_MOUNTS_MAX } from '@runtime-enforcer/agent/kernel/gen/abi';
import type { InitTimes, Span } from '@runtime-enforcer/api/policy/init-runs';
import type { InitFile } from '@runtime-enforcer/api/resources/file-state';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createPlace, enforce, type Place } from './bound-place.ts';
import { attachments, inScope, openKernel, type Kernel } from './kernel.ts';
import { FILE_SYSTEMS } from './payload-files.ts';

const WORK = '/run/file-systems';
const POD_UID = 'a-pod';
const FILE_USE = '/opt/fileuse';
const FILE_CHANGE = '/opt/filechange';
const PAUSE = `${PROGRAMS}/pause`;
const RULES = { drift: 'Deny', imageFiles: 'All', initFiles: 'Allow' };
const DENIED = 'exit 66';
/** Longer than a tick of the clock that dates files. */
const TICK_MS = 30;

/** Each is mounted at `/NAME`, as the emptyDir `NAME`. */
const VOLUMES = ['ext4', 'xfs', 'ext4-seconds', 'tmpfs'] as const;
const COMMON_WAYS = 'write backdate mapping truncate hole sendfile copy-range rename exchange link'.split(
  ' ',
);
const WAYS = { ext4: COMMON_WAYS, xfs: [...COMMON_WAYS, 'clone'] };

const [PROGRAM, OTHER_PROGRAM] = ['tiny', 'marker'].map((name) => {
  const content = Buffer.alloc(16_384, 0xff);
  fs.readFileSync(`${PROGRAMS}/${name}`).copy(content);
  return content;
}) as [Buffer, Buffer];

function emptyDirOf(fileSystem: string, volume = fileSystem, podUid = POD_UID): string {
  const directory = `${WORK}/mounted/${fileSystem}/pods/${podUid}/volumes/kubernetes.io~empty-dir/${volume}`;
  fs.mkdirSync(directory, { recursive: true });
  return directory;
}

function mountFileSystems(): void {
  fs.mkdirSync(WORK);
  execFileSync('tar', ['-C', WORK, '-xf', FILE_SYSTEMS]);
  execFileSync('modprobe', ['-a', 'loop', 'xfs']);
  for (const name of VOLUMES) {
    const source = name === 'tmpfs' ? ['-t', 'tmpfs', 'tmpfs'] : ['-o', 'loop', `${WORK}/${name}`];
    execFileSync('mount', ['--mkdir', ...source, `${WORK}/mounted/${name}`]);
  }
}

function unmountFileSystems(): void {
  execFileSync(
    'umount',
    VOLUMES.map((name) => `${WORK}/mounted/${name}`),
  );
  fs.rmSync(WORK, { recursive: true });
}

/** Returns the span in which `write` ran. */
async function during(write: () => void): Promise<Span> {
  await delay(TICK_MS);
  const fromMs = Date.now();
  await delay(TICK_MS);
  write();
  await delay(TICK_MS);
  const untilMs = Date.now();
  await delay(TICK_MS);
  return { fromMs, untilMs };
}

function setClock(ms: number): void {
  execFileSync('date', ['--set', `@${ms / 1_000}`]);
}

for (const attachment of inScope(attachments())) {
  describe(`files that init containers left, by ${attachment}`, () => {
    let kernel: Kernel;
    let place: Place;
    let bound: Awaited<ReturnType<typeof enforce>>;

    const inside = (path: string): string => `/proc/${place.pid}/root${path}`;
    const write = (path: string, content: Buffer | string = PROGRAM): void =>
      fs.writeFileSync(inside(path), content, { mode: 0o755 });
    const leave = (...paths: readonly string[]): Promise<Span> =>
      during(() => paths.forEach((path) => write(path)));
    const apply = async (executables: object): Promise<void> =>
      strictEqual((await kernel.table.apply(policyWith({ executables }))).message, undefined);
    const setRuns = (spans: readonly Span[], { isCurrent = true } = {}): InitTimes => {
      const initTimes = { spans: new Map(VOLUMES.map((name) => [name, spans])), isCurrent };
      kernel.slots.writeInitVolumes({ ...place, podUid: POD_UID, initTimes });
      return initTimes;
    };
    const expectDenied = async (path: string, initFile: InitFile | undefined): Promise<void> => {
      strictEqual(await place.exec(path), 'EPERM', path);
      const event = await kernel.event({ text: path, reason: 'Unlisted', fileState: 'Volume' });
      strictEqual(event.initFile, initFile, path);
    };

    before(async () => {
      mountFileSystems();
      fs.mkdirSync(`${emptyDirOf('ext4')}/part`);
      kernel = await openKernel(attachment);
      place = await createPlace(kernel, `init-${attachment}`, [], {
        files: { [FILE_USE]: `${PROGRAMS}/fileuse`, [FILE_CHANGE]: `${PROGRAMS}/filechange` },
        volumes: {
          ...Object.fromEntries(VOLUMES.map((name) => [`/${name}`, emptyDirOf(name)])),
          '/sub-path': `${emptyDirOf('ext4')}/part`,
          '/unfilled': emptyDirOf('ext4', 'unfilled'),
          '/neighbour': emptyDirOf('ext4', 'ext4', 'another-pod'),
        },
      });
      bound = await enforce(kernel, place, policyWith({ executables: RULES }));
      // Keeps the programs attached between the tests, because loading them takes seconds in a guest.
      kernel.enforcer.fileChecks.require('tests', ['drift', 'libraries']);
    });
    beforeEach(() => apply(RULES));
    after(async () => {
      await kernel.stop();
      await place.close();
      unmountFileSystems();
    });

    it('runs and loads such a file, also through subPath, and no file that was written later', async () => {
      const span = await during(() => {
        for (const path of ['/ext4/program', '/xfs/program', '/ext4/part/program', '/ext4/interpreter'])
          write(path);
        write('/ext4/script', '#!/ext4/interpreter\n');
        write('/ext4/other-script', '#!/ext4/dropped\n');
      });
      setRuns([span]);
      write('/ext4/dropped');
      const programs = ['/ext4/program', '/xfs/program', '/sub-path/program', '/ext4/script'];
      deepStrictEqual(await place.askAll(programs.map((path) => [path])), ['ran', 'ran', 'ran', 'ran']);
      await expectDenied('/ext4/dropped', 'Changed');
      strictEqual(await place.exec('/ext4/other-script'), 'EPERM');
      for (const mode of ['exec', 'protect']) {
        const loads = ['/ext4/program', '/ext4/dropped'].map((path) => [FILE_USE, mode, path, '1']);
        deepStrictEqual(await place.askAll(loads), ['ran', DENIED], mode);
      }
    });

    it('denies such a file without the setting, and where another rule forbids it', async () => {
      setRuns([await leave('/ext4/unset', '/ext4/denied', '/ext4/restricted')]);
      await apply({ ...RULES, initFiles: 'Deny' });
      await expectDenied('/ext4/unset', 'Left');
      await apply({ ...RULES, denied: ['/ext4/denied'], allowedInScripts: ['/ext4/restricted'] });
      const paths = ['/ext4/unset', '/ext4/denied', '/ext4/restricted'];
      deepStrictEqual(await place.askAll(paths.map((path) => [path])), ['ran', 'EPERM', 'EPERM']);
    });

    for (const [fileSystem, ways] of Object.entries(WAYS)) {
      it(`denies a file after each kind of change, on ${fileSystem}`, async () => {
        const paths = ways.map((way) => `/${fileSystem}/${way}`);
        // The other program is from the init container too, so only the change can date the file.
        const span = await during(() => {
          for (const path of paths) write(path);
          for (const path of paths) write(`${path}.other`, OTHER_PROGRAM);
        });
        setRuns([span]);
        // XFS does not date the files of an exchange. That gap has a test of its own.
        if (fileSystem === 'xfs') write('/xfs/exchange.other', OTHER_PROGRAM);
        deepStrictEqual([...new Set(await place.askAll(paths.map((path) => [path])))], ['ran']);
        for (const way of ways) {
          const path = `/${fileSystem}/${way}`;
          strictEqual(
            await place.exec(FILE_CHANGE, way, path, `${path}.other`),
            'ran',
            `${way}: ${place.output()}`,
          );
          ok(!fs.readFileSync(inside(path)).equals(PROGRAM), way);
          await expectDenied(path, 'Changed');
        }
      });
    }

    it('runs the files of the first and the latest run, and none from before or between them', async () => {
      write('/ext4/earlier');
      const first = await leave('/ext4/kept');
      write('/ext4/between');
      setRuns([first, await leave('/ext4/copied')]);
      deepStrictEqual(await place.askAll([['/ext4/kept'], ['/ext4/copied']]), ['ran', 'ran']);
      await expectDenied('/ext4/between', 'Changed');
      await expectDenied('/ext4/earlier', 'Unknown');
      write('/ext4/of-an-unknown-run');
      setRuns([first], { isCurrent: false });
      await expectDenied('/ext4/of-an-unknown-run', 'Unknown');
    });

    it('denies every file where the change time proves nothing, and on other volumes', async () => {
      const paths = ['/tmpfs/file', '/ext4-seconds/file', '/unfilled/file', '/neighbour/file'];
      const span = await leave(...paths);
      setRuns([{ ...span, fromMs: span.fromMs - 2_000 }]);
      for (const [index, path] of paths.entries())
        await expectDenied(path, index < 2 ? 'Unknown' : undefined);
    });

    it('dates the file of a running process as the kernel does', async () => {
      const span = await during(() => fs.copyFileSync(PAUSE, inside('/ext4/server')));
      const pod = { podUid: POD_UID, initTimes: setRuns([span]) };
      const server = place.exec('/ext4/server');
      const read = async () => {
        const sources = { pod, stateOf: () => 'Volume' as const };
        const { programs } = await readRunningPrograms(
          place.cgroup,
          place.mountNamespace,
          () => undefined,
          sources,
        );
        return programs.find(({ path }) => Buffer.from(path).toString() === '/ext4/server');
      };
      const { pid, initFile } = await eventually('the server runs', read);
      fs.chmodSync(inside('/ext4/server'), 0o700);
      deepStrictEqual([initFile, (await read())?.initFile], ['Left', 'Changed']);
      process.kill(pid, 'SIGKILL');
      await server;
    });

    it('known gap: defragmentation changes the content of a file without dating it', async () => {
      for (const way of ['ext4-move', 'xfs-swap']) {
        const path = `/${way.split('-')[0]}/${way}`;
        setRuns([await leave(path)]);
        write(`${path}.other`, OTHER_PROGRAM);
        strictEqual(
          await place.exec(FILE_CHANGE, way, path, `${path}.other`),
          'ran',
          `${way}: ${place.output()}`,
        );
        ok(!fs.readFileSync(inside(path)).equals(PROGRAM), way);
        strictEqual(await place.exec(FILE_USE, 'exec', path, '1'), 'ran', way);
      }
    });

    it('known gap: a later run of the init containers dates a dropped file anew', async () => {
      const first = await leave('/ext4/replaced');
      write('/ext4/owned');
      write('/ext4/linked');
      fs.rmSync(inside('/ext4/replaced'));
      fs.linkSync(inside('/ext4/linked'), inside('/ext4/replaced'));
      const attempts = [['/ext4/owned'], ['/ext4/linked']];
      setRuns([first]);
      deepStrictEqual(await place.askAll(attempts), ['EPERM', 'EPERM']);
      const latest = await during(() => {
        fs.chownSync(inside('/ext4/owned'), 1, 1);
        execFileSync('install', [`${PROGRAMS}/tiny`, inside('/ext4/replaced')]);
      });
      setRuns([first, latest]);
      deepStrictEqual(await place.askAll(attempts), ['ran', 'ran']);
    });

    it('known gap: a file that is written after the clock was set back into a span runs', async () => {
      const [nowMs, startedMs] = [Date.now(), performance.now()];
      const span = { fromMs: nowMs - 7_200_000, untilMs: nowMs - 3_600_000 };
      setRuns([span]);
      setClock(span.fromMs + 1_000);
      write('/ext4/backdated');
      setClock(nowMs + performance.now() - startedMs);
      strictEqual(await place.exec('/ext4/backdated'), 'ran');
    });

    it('known gap: a denied file of an init container runs after its directory was renamed', async () => {
      fs.mkdirSync(inside('/ext4/tools'));
      setRuns([await leave('/ext4/tools/curl')]);
      await apply({ ...RULES, denied: ['/ext4/tools/curl'] });
      strictEqual(await place.exec('/ext4/tools/curl'), 'EPERM');
      fs.renameSync(inside('/ext4/tools'), inside('/ext4/moved'));
      strictEqual(await place.exec('/ext4/moved/curl'), 'ran');
    });

    it('known gap: a denied file of an init container runs after an exchange on XFS', async () => {
      setRuns([await leave('/xfs/curl', '/xfs/harmless')]);
      await apply({ ...RULES, denied: ['/xfs/curl'] });
      strictEqual(await place.exec(FILE_CHANGE, 'exchange', '/xfs/curl', '/xfs/harmless'), 'ran');
      deepStrictEqual(await place.askAll([['/xfs/curl'], ['/xfs/harmless']]), ['EPERM', 'ran']);
    });

    it('known gap: a kept file is denied after its attributes were set outside a run', async () => {
      const first = await leave('/ext4/relabelled');
      // A new SELinux label dates a file as this does.
      fs.chownSync(inside('/ext4/relabelled'), 0, 0);
      setRuns([first, await leave()]);
      await expectDenied('/ext4/relabelled', 'Changed');
    });

    it('holds a limited number of mounts, and forgets them with the container', async () => {
      const paths = Array.from({ length: INIT_MOUNTS_MAX }, (_, index) => `/mnt/${index}`);
      for (const path of paths) fs.mkdirSync(inside(path));
      await place.askAll(paths.map((path) => ['bind', '/ext4', path]));
      setRuns([await leave('/ext4/many')]);
      strictEqual(await place.exec('/mnt/0/many'), 'ran');
      await expectDenied(`${paths.at(-1)}/many`, undefined);
      await bound.unbind();
      strictEqual(kernel.enforcer.maps.initVolumes.lookup(u32(place.mountNamespace)), undefined);
    });
  });
}
