// What `--restrict` stops and what it lets run, with real programs. The learned policies come from the kernel's records.
import { deepStrictEqual, strictEqual } from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith, rulesIn } from '@runtime-enforcer/api/testing/rules-example';
import { IMAGE_SETTINGS } from '@runtime-enforcer/kubectl-plugin/plans/policies/namespace-policy';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createPlace, type Place } from './bound-place.ts';
import { NO_POLICY, runInContainer, toLearnedPolicy, withPolicy } from './container-runs.ts';
import { openKernel, type Kernel } from './kernel.ts';
import { RESTRICT_GUIDE } from './payload-files.ts';
import { ALPINE, copyGuestProgram, HARD_LINKED, UBI, UBUNTU, WOLFI, writeLayouts } from './shell-layouts.ts';

type Command = readonly string[];

/** A copy of `relay`, which executes its arguments. */
const SERVER = '/app/server';
const SHELL = '/bin/sh';
const DEBIAN_PROGRAMS = ['bash', 'dash', 'echo', 'env', 'find', 'ls', 'mawk', 'perl', 'xargs'];
/** A program that no workload here runs. */
const END_OF_LEARNING = '/usr/bin/allowed';
/** The last step of each attempt prints this word. */
const REACHED = 'reached';
const ENTRY = 'ls /reports/{}{}';

const system = (text: string): Command => [SHELL, '-c', text];
const byServer = (command: Command): Command => [...system('exec "$@"'), 'entrypoint', SERVER, ...command];
const ECHO = ['/usr/bin/echo', REACHED];
const SHELL_ECHO = system(`echo ${REACHED}`);
const findExec = (command: Command): Command => ['/usr/bin/find', SERVER, '-exec', ...command, ';'];
const AWK_PRINT = ['/usr/bin/mawk', `BEGIN { print "${REACHED}" }`];
const USUAL_TASKS = [system('ls /reports/1'), system('ls /reports/2')];

const KUBECTL_EXEC = 'starts a shell with `kubectl exec`';
/** The rows of the guide's table, each with the commands that stand for it. */
const ATTEMPTS: Readonly<Record<string, readonly Command[]>> = {
  'injects a second command, as in `a; id`': [system(`ls /reports/1; echo ${REACHED}`)],
  'starts `sh`, `bash`, `env` or `xargs`': [
    SHELL_ECHO,
    ['/usr/bin/bash', '-c', `echo ${REACHED}`],
    ['/usr/bin/env', ...ECHO],
    ['/usr/bin/xargs', ...ECHO],
  ],
  "uses `find -exec sh` or awk's `system()`": [
    findExec(SHELL_ECHO),
    ['/usr/bin/mawk', `BEGIN { system("echo ${REACHED}") }`],
  ],
  'starts a file that is not from the image': [['/tmp/dropped', REACHED]],
  'starts `awk` or `find -exec PROGRAM`': [AWK_PRINT, findExec(ECHO)],
  'starts an interpreter, as in `perl -e`': [['/usr/bin/perl', '-e', `print "${REACHED}\\n"`]],
  'starts a script, such as `ldd` with `BASH_ENV`': [
    ['--set', 'BASH_ENV=/tmp/script', '/usr/bin/ldd', '--version'],
  ],
  [KUBECTL_EXEC]: [SHELL_ECHO],
  [`chooses the value in \`${ENTRY}\``]: [system(`ls /reports/../${REACHED}`)],
};

/** The rows of the first table of the guide, without its header and the marks of footnotes. */
function readGuideTable(): string[][] {
  const [table = ''] = /(?:^\|.*\n)+/m.exec(readFileSync(RESTRICT_GUIDE, 'utf8')) ?? [];
  const rows = table.replaceAll('¹', '').trim().split('\n').slice(2);
  return rows.map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

function writeImage(lower: string): void {
  writeLayouts(lower);
  for (const name of DEBIAN_PROGRAMS) copyGuestProgram(`/usr/bin/${name}`, lower, `/usr/bin/${name}`);
  copyFileSync('/usr/bin/ldd', `${lower}/usr/bin/ldd`);
  symlinkSync('usr/bin', `${lower}/bin`);
  symlinkSync('dash', `${lower}/usr/bin/sh`);
  mkdirSync(`${lower}/reports`);
  for (const path of ['/reports/1', '/reports/2', `/${REACHED}`, '/dev/null'])
    writeFileSync(lower + path, '');
}

describe('--restrict', () => {
  let kernel: Kernel;
  let place: Place;

  const mustRun = async (policyId: number, argv: Command, { learn } = { learn: false }): Promise<void> => {
    const result = await runInContainer(kernel, place, { argv, policyId, origin: 'entrypoint', learn });
    deepStrictEqual([result.exitCode, result.violations], [0, 0], `${argv.join(' ')}: ${result.output}`);
  };

  /** Learns one start of the container for each entrypoint. Each must then run under the restricted policy. */
  const learnRestricted = async (entrypoints: readonly Command[]): Promise<WorkloadPolicy> => {
    const first = kernel.events.length;
    for (const argv of [...entrypoints, [END_OF_LEARNING]]) await mustRun(NO_POLICY, argv, { learn: true });
    const readExecs = () =>
      kernel.events
        .slice(first)
        .filter(({ kind }) => kind === 'learned')
        .map(({ path, caller = '', arguments: command }) => ({
          path: Buffer.from(path).toString(),
          caller,
          command,
        }));
    // Records arrive in order.
    await eventually('the last record of learning', () =>
      readExecs().find(({ path }) => path === END_OF_LEARNING),
    );
    const policy = toLearnedPolicy(
      { execs: readExecs().slice(0, -1), running: [SERVER] },
      { restricts: true },
    );
    await withPolicy(kernel, policy, async (policyId) => {
      for (const argv of entrypoints) await mustRun(policyId, argv);
    });
    return policy;
  };

  const attempt = async (policyId: number, argv: Command, origin: 'entrypoint' | 'exec' = 'entrypoint') => {
    const { output, violations } = await runInContainer(kernel, place, { argv, policyId, origin });
    if (new RegExp(`(?:^|/)${REACHED}$`, 'm').test(output)) return 'runs';
    return violations > 0 ? 'denied' : `failed without a violation: ${output}`;
  };

  /** One column of the guide's table. */
  const attemptAll = async (policyId: number): Promise<string[]> => {
    const column: string[] = [];
    for (const [row, commands] of Object.entries(ATTEMPTS)) {
      const results = new Set<string>();
      for (const command of commands) {
        if (row === KUBECTL_EXEC) results.add(await attempt(policyId, command, 'exec'));
        else results.add(await attempt(policyId, byServer(command)));
      }
      column.push([...results].join(' and '));
    }
    return column;
  };

  const clusterPolicy = (exception: object) =>
    policyWith({ executables: { ...IMAGE_SETTINGS, shells: 'Deny', ...exception } });

  before(async () => {
    kernel = await openKernel();
    // Keeps the programs attached between the policies, because loading them takes seconds in a guest.
    kernel.enforcer.fileChecks.require('tests', ['drift', 'libraries']);
    place = await createPlace(kernel, 'restrict', [], {
      files: { [SERVER]: `${PROGRAMS}/relay` },
      complete: writeImage,
    });
    copyFileSync('/usr/bin/echo', `/proc/${place.pid}/root/tmp/dropped`);
    writeFileSync(`/proc/${place.pid}/root/tmp/script`, `echo ${REACHED}\n`);
  });
  after(async () => {
    await place.close();
    await kernel.stop();
  });

  it('stops what the table of docs/guides/restrict-shells.md says', async () => {
    const learned = await learnRestricted(USUAL_TASKS.map(byServer));
    deepStrictEqual(rulesIn(learned.spec).executables?.allowedShellCommands, [ENTRY]);
    const ofCluster = await withPolicy(kernel, clusterPolicy({ allowedShellCommands: [ENTRY] }), attemptAll);
    const ofWorkload = await withPolicy(kernel, learned, attemptAll);
    deepStrictEqual(
      Object.keys(ATTEMPTS).map((row, at) => [row, ofCluster[at], ofWorkload[at]]),
      readGuideTable(),
    );
    deepStrictEqual(new Set(await attemptAll(NO_POLICY)), new Set(['runs']));
  });

  it('does not stop a program that learning saw, or the shell of an application in shellCallers', async () => {
    await withPolicy(kernel, await learnRestricted([byServer(AWK_PRINT)]), async (policyId) => {
      strictEqual(await attempt(policyId, byServer(AWK_PRINT)), 'runs');
    });
    await withPolicy(kernel, clusterPolicy({ shellCallers: [SERVER] }), async (policyId) => {
      strictEqual(await attempt(policyId, byServer(SHELL_ECHO)), 'runs');
    });
  });

  for (const [layout, tools, shell] of [
    ['Alpine', ALPINE, `${ALPINE}/sh`],
    ['hard-linked busybox', HARD_LINKED, `${HARD_LINKED}/sh`],
    ['Ubuntu', UBUNTU, SHELL],
    ['UBI', UBI, SHELL],
    ['Wolfi', WOLFI, `${WOLFI}/sh`],
  ] as const)
    it(`runs the applets and the shell text that learning saw, on ${layout}`, async () => {
      const start = [shell, '-c', `${tools}/uname && exec ${tools}/env "$@"`, 'entrypoint', SERVER];
      const tasks = [
        [`${tools}/uname`, '-p'],
        // Learning records these arguments like those of a shell.
        [`${tools}/wc`, '-c', '/reports/1'],
        [shell, '-c', `${tools}/uname -m`],
      ];
      const policy = await learnRestricted(tasks.map((task) => [...start, ...task]));
      const injection = [...start, shell, '-c', `${tools}/uname -m; echo ${REACHED}`];
      const result = await withPolicy(kernel, policy, async (policyId) => await attempt(policyId, injection));
      // On Alpine, `uname` and the shell are one path, and learning does not record the name of an applet.
      strictEqual(
        result,
        tools === ALPINE ? 'runs' : 'denied',
        JSON.stringify(rulesIn(policy.spec).executables),
      );
    });
});
