import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, renameSync, rmdirSync, rmSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { loadNative } from '../kernel/addon.ts';
import { openCgroupTree } from './cgroup-tree.ts';
import { startExampleContainer, type ExampleContainer } from '../testing/container-example.ts';
import { readRunningPrograms, type RunningProgram } from './running-programs.ts';

const tree = openCgroupTree(loadNative());
const LIBRARIES = /(?:=> )?(\/\S+) \(0x/g;

/** A root file system with nothing but `sleep`, its libraries, and what `more` adds. */
function makeRoot(directory: string, programs: readonly string[]): void {
  const sleep = execFileSync('readlink', ['-f', '/bin/sleep'], { encoding: 'utf8' }).trim();
  const libraries = execFileSync('ldd', [sleep], { encoding: 'utf8' });
  for (const [, library = ''] of libraries.matchAll(LIBRARIES)) {
    mkdirSync(join(directory, library, '..'), { recursive: true });
    copyFileSync(library, join(directory, library));
  }
  for (const program of programs) {
    mkdirSync(join(directory, program, '..'), { recursive: true });
    copyFileSync(sleep, join(directory, program));
  }
}

describe('running programs', () => {
  let directory: string;
  let example: ExampleContainer | undefined;
  const unreadable: string[] = [];

  /** Starts a shell script in a mount namespace of its own; its last command is the process. */
  const run = async (script: string, nested?: string): Promise<ExampleContainer> => {
    example = await startExampleContainer(tree, {
      command: ['sh', '-c', script],
      ...(nested !== undefined && { nested }),
    });
    return example;
  };
  const read = async (mountNamespace = example?.mountNamespace ?? 0) => {
    const { programs, incomplete } = await readRunningPrograms(example?.directory ?? '', mountNamespace, () =>
      unreadable.push('unreadable'),
    );
    return {
      incomplete,
      programs: programs.map(({ path, fileId: _fileId, ...program }) => ({
        ...program,
        path: Buffer.from(path).toString(),
      })),
    };
  };
  const untilRuns = (path: string) =>
    expect.poll(async () => (await read()).programs.map((program) => program.path)).toEqual([path]);

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'enforcer-running-'));
    unreadable.length = 0;
  });
  afterEach(async () => {
    await example?.remove();
    example = undefined;
    rmSync(directory, { recursive: true });
    expect(unreadable).toEqual([]);
  });

  it('are named from the root of the container', async () => {
    makeRoot(directory, ['/usr/bin/program']);
    const pivot = 'mount --bind . . && cd "$PWD" && mkdir old && pivot_root . old';
    await run(`cd ${directory} && ${pivot} && exec /usr/bin/program 1000`);
    await untilRuns('/usr/bin/program');
    expect((await read()).programs).toEqual([
      { pid: example?.pid, path: '/usr/bin/program', kind: 'file', otherMountNamespace: false },
    ]);
  });

  it('are named from the top also when the process changed its root', async () => {
    makeRoot(join(directory, 'inner'), ['/bin/program']);
    await run(`mount --make-rprivate / && exec chroot ${directory}/inner /bin/program 1000`);
    await untilRuns(`${directory}/inner/bin/program`);
  });

  it('are known as deleted, also where a name only looks so', async () => {
    const path = join(directory, 'removed (deleted)');
    makeRoot(directory, ['/removed (deleted)']);
    await run(`exec '${path}' 1000`);
    await untilRuns(join(directory, 'removed'));
    unlinkSync(path);
    expect((await read()).programs).toMatchObject([{ path, kind: 'deleted' }]);
  });

  it('keep their name when it changes', async () => {
    makeRoot(directory, ['/before']);
    await run(`exec ${directory}/before 1000`);
    await untilRuns(`${directory}/before`);
    renameSync(join(directory, 'before'), join(directory, 'after'));
    await untilRuns(`${directory}/after`);
  });

  describe('of a volume', () => {
    const DATED = '..2026_03_01_08_00_00.1111111111';
    const bind = (options: string) =>
      `mount --make-rprivate / && mount --bind ${directory} ${directory} && mount -o remount,bind,${options} ${directory}`;

    it('are named without the dated directory where the mount is read-only', async () => {
      const volume = join(directory, 'a volume');
      makeRoot(volume, [`/${DATED}/pre/tool`]);
      await run(`mount --make-rprivate / && cd '${volume}' && mount --bind . . &&
        mount -o remount,bind,ro "$PWD" && exec "$PWD/${DATED}/pre/tool" 1000`);
      await untilRuns(`${volume}/pre/tool`);
      expect((await read()).programs).toMatchObject([{ kind: 'file', shortened: true }]);
    });

    it('keep the whole name where the mount is writable', async () => {
      makeRoot(directory, [`/${DATED}/tool`]);
      await run(`${bind('rw')} && exec ${directory}/${DATED}/tool 1000`);
      await untilRuns(`${directory}/${DATED}/tool`);
      expect((await read()).programs[0]).not.toHaveProperty('shortened');
    });

    it('keep the whole name further down in a read-only mount', async () => {
      makeRoot(directory, [`/sub/${DATED}/tool`, '/..tool']);
      await run(`${bind('ro')} && exec ${directory}/sub/${DATED}/tool 1000`);
      await untilRuns(`${directory}/sub/${DATED}/tool`);
      await example?.remove();
      await run(`${bind('ro')} && exec ${directory}/..tool 1000`);
      await untilRuns(`${directory}/..tool`);
    });

    it('are named without it also where the process changed its root', async () => {
      makeRoot(directory, [`/volume/${DATED}/tool`]);
      const volume = join(directory, 'volume');
      await run(`mount --make-rprivate / && mount --bind ${volume} ${volume} &&
        mount -o remount,bind,ro ${volume} && exec chroot ${directory} /volume/${DATED}/tool 1000`);
      await untilRuns(`${volume}/tool`);
    });

    it('keep the name of a single mounted file that a change of the volume unlinked', async () => {
      makeRoot(directory, ['/mounted', `/${DATED}/tool`]);
      const [mounted, tool] = [join(directory, 'mounted'), join(directory, DATED, 'tool')];
      await run(`mount --make-rprivate / && mount --bind ${tool} ${mounted} && exec ${mounted} 1000`);
      await untilRuns(mounted);
      unlinkSync(tool);
      expect((await read()).programs).toMatchObject([{ path: mounted, kind: 'file' }]);
    });
  });

  describe('while the runtime enters the container', () => {
    const SETNS = process.arch === 'x64' ? 308 : 268;
    /** Does what runc does for a probe. Each line of input lets the child take the next step. */
    const RUNTIME = `
      my ($mount, $cgroup, $pid) = @ARGV; $| = 1;
      system('umount', '-l', $mount);
      if (fork) { wait; exit }
      open(my $procs, '>', "$cgroup/cgroup.procs") or die; print $procs $$; close $procs;
      print "joined\\n"; <STDIN>;
      open(my $namespace, '<', "/proc/$pid/ns/mnt") or die; syscall(${SETNS}, fileno $namespace, 0) == 0 or die;
      print "entered\\n"; <STDIN>;
      exec 'cat';`;
    const readPaths = async () => {
      const { directory: cgroup = '', mountNamespace = 0 } = example ?? {};
      const { programs, entering = [] } = await readRunningPrograms(cgroup, mountNamespace, () =>
        expect.fail(),
      );
      const nameOf = ({ path }: RunningProgram) => Buffer.from(path).toString().replace('/usr/bin/', '/bin/');
      return [programs.map(nameOf).sort(), entering.map(({ program }) => nameOf(program))];
    };

    it('do not include its sealed copy, but its command', async () => {
      const { directory: cgroup, pid } = await run('exec sleep 1000');
      const seal = `mount -t tmpfs none ${directory} && cp /usr/bin/perl ${directory}/runc`;
      const command = `${seal} && exec ${directory}/runc -e "$0" ${directory} ${cgroup} ${pid}`;
      const runtime = spawn('unshare', ['--mount', 'sh', '-c', command, RUNTIME]);
      const ended = once(runtime, 'close');
      onTestFinished(() => void runtime.stdin.end());
      for (let step = 0; step < 2; step++) {
        await once(runtime.stdout, 'data');
        expect(await readPaths()).toEqual([['/bin/sleep'], ['/runc']]);
        runtime.stdin.write('\n');
      }
      await expect.poll(readPaths).toEqual([['/bin/cat', '/bin/sleep'], []]);
      runtime.stdin.end();
      await ended;
    });

    it('include a file of the container that has its name, also on a detached mount', async () => {
      const copy = `mount -t tmpfs none ${directory} && cp /usr/bin/perl ${directory}/runc`;
      await run(`${copy} && exec ${directory}/runc -e 'system qw(umount -l ${directory}); sleep 1000'`);
      await expect.poll(readPaths).toEqual([['/runc'], []]);
    });
  });

  it('are marked if they are in another mount namespace', async () => {
    await run('exec sleep 1000');
    expect((await read(1)).programs).toMatchObject([{ otherMountNamespace: true }]);
    expect((await read(0)).programs).toMatchObject([{ otherMountNamespace: false }]);
  });

  it('in cgroups below are found', async () => {
    await run('exec sleep 1000', 'init.scope');
    await expect.poll(async () => (await read()).programs.length).toBe(1);
  });

  it('are empty for a removed cgroup', async () => {
    expect(await readRunningPrograms(`${tree.root}/none/such`, 0, () => unreadable.push(''))).toEqual({
      programs: [],
      entering: [],
      incomplete: false,
    });
  });

  it('are not all read in a container with very many cgroups', async () => {
    await run('exec sleep 1000');
    const nested = Array.from({ length: 1_100 }, (_, i) => `${example?.directory ?? ''}/n${i}`);
    for (const each of nested) mkdirSync(each);
    try {
      expect((await read()).incomplete).toBe(true);
    } finally {
      for (const each of nested) rmdirSync(each);
    }
  });
});
