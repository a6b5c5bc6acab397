import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { architectureNamed } from '../../../tools/host/architecture.ts';
import { debianPackages } from '../../../tools/release/images/debian-packages.ts';
import { LAST_RELEASE, LAST_WITHOUT_PROBES, testedReleases } from '../../harness/released/releases.ts';
import { runParts } from '../../harness/runner/reports-in-turn.ts';
import type { SuiteReport, SuiteScope, RunSuite } from '../../harness/runner/report.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import type { PayloadItem } from '../../harness/vm/guest-initramfs.ts';
import { guestSlots } from '../../harness/vm/guest-process.ts';
import { type GuestSuiteOptions, runGuestSuite } from '../../harness/vm/guest-suite.ts';
import { guestCpus } from '../../harness/vm/guest.ts';
import { programPayload, releasesPayload } from '../../harness/kernel/program-payload.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { coreutilsSingle } from './coreutils-single.ts';
import { emptyFileSystems } from './file-systems.ts';
import { checkIncidentPage } from './incident-page.ts';
import { withProgramsOf } from './other-compiler.ts';
import { COREUTILS_SINGLE, FILE_SYSTEMS, RESTRICT_GUIDE } from './payload-files.ts';

const GUEST_BUDGET_MS = 2_400_000;
const TEST_BUDGET_MS = 600_000;
const LIBRARIES = '/run/payload/lib';
/** Only the boots whose title holds this text run. */
const BOOT_VARIABLE = 'RUNTIME_ENFORCER_BOOT';
/** Only the suites of these names run; several are separated by commas. */
const SUITE_VARIABLE = 'RUNTIME_ENFORCER_SUITE';

interface Boot {
  readonly title: string;
  readonly guest: Pick<GuestSuiteOptions, 'kernel' | 'cgroups' | 'cpus' | 'append'>;
  /** Another compiler than the default one builds the program. */
  readonly clang?: string;
  /** Names of test files here, without `.guest.test.ts`. */
  readonly suites: readonly string[];
  /** The suites that the short form runs. The default is none. */
  readonly partly?: readonly string[];
}

/** The suites that the short form runs on the oldest, the stable and the newest kernel. */
const ON_EACH = ['decisions', 'containers', 'init-files'];
/** The suites that the short form adds on the oldest kernel. Before Linux 6.2, the image check uses other code. */
const ON_OLDEST = ['drift'];
/** The test on the host compares the rules for all combinations, so the short form runs these on one kernel. */
const RULES = ['rules', ...ON_OLDEST, 'several-policies', 'conditions'];
/** Also runs on the oldest kernel, which finds tasks and arguments by other code. */
const SHELLS = 'shells';
/** The suites that the short form adds on the kernel of Debian's stable release. */
const ON_STABLE = [
  ...RULES,
  SHELLS,
  'outcomes',
  'evasion',
  'disguises',
  'cgroups',
  'changes',
  'names',
  'mounts',
  'agreement',
  'self-test',
  'nested-node',
  'denial-error',
];
/** Needs the released agents, which are built for it. */
const TAKEOVER = 'takeover';
/** Needs the agent of the last release. */
const KEPT_CHECKS = 'kept-checks';
/** Each of these groups takes minutes and has its own guest. */
const LIFE = ['lifecycle', TAKEOVER, KEPT_CHECKS];
const LONG = ['paths', 'preemption'];
/** Its result is the table of a page. */
const INCIDENTS = 'incidents';
/** Compares its result with the table of a guide. */
const RESTRICT = 'restrict';
const STABLE = '6.12';
const PROBES_TAKEOVER = 'probes-takeover';
const WITHOUT_LSM = 'lsm=landlock,lockdown,yama';

const BOOTS: readonly Boot[] = [
  {
    title: `Linux ${STABLE}`,
    // Races need two CPUs, so this guest has them in the short form too.
    guest: { kernel: STABLE, cpus: 2 },
    suites: [...ON_EACH, ...ON_STABLE, RESTRICT, 'profiler'],
    partly: [...ON_EACH, ...ON_STABLE, RESTRICT],
  },
  {
    title: `agents that follow each other, on Linux ${STABLE}`,
    guest: { kernel: STABLE },
    suites: LIFE,
    partly: [TAKEOVER],
  },
  { title: `long paths and storms, on Linux ${STABLE}`, guest: { kernel: STABLE }, suites: LONG },
  { title: `public incidents, on Linux ${STABLE}`, guest: { kernel: STABLE }, suites: [INCIDENTS] },
  ...(['5.10', '6.1', '6.18', '7'] as const).map((kernel) => ({
    title: `Linux ${kernel}`,
    guest: { kernel },
    suites: [
      ...ON_EACH,
      ...ON_STABLE,
      ...LIFE,
      ...LONG.filter((suite) => kernel !== '7' || suite !== 'preemption'),
    ],
    partly: { '5.10': [...ON_EACH, ...ON_OLDEST, SHELLS], '6.1': [], '6.18': [], '7': ON_EACH }[kernel],
  })),
  {
    title: `the program as clang 19 of Debian 13 builds it, on Linux ${STABLE}`,
    guest: { kernel: STABLE },
    clang: 'clang-19',
    suites: [...ON_EACH, ...RULES, SHELLS, 'disguises'],
  },
  {
    title: 'cgroups of version 1 and 2, on Linux 6.1',
    guest: { kernel: '6.1', cgroups: 'hybrid' },
    suites: ['cgroups', 'outcomes', 'conditions'],
  },
  {
    title: 'full preemption, on Linux 6.1',
    guest: { kernel: '6.1', cpus: 1, append: 'preempt=full' },
    suites: ['preemption'],
  },
  {
    title: `full preemption, on Linux ${STABLE} without the BPF LSM`,
    guest: { kernel: STABLE, cpus: 1, append: `preempt=full ${WITHOUT_LSM}` },
    suites: ['return-probes', 'preemption'],
  },
  {
    title: `no BPF LSM, on Linux ${STABLE}`,
    guest: { kernel: STABLE, append: WITHOUT_LSM },
    suites: ['nested-node'],
  },
  {
    title: 'preemption as it is, on Linux 7 without the BPF LSM',
    // Ubuntu with Secure Boot has this lockdown. It closes debugfs, which `return-probes` needs in the other boots.
    guest: { kernel: '7', cpus: 1, append: `${WITHOUT_LSM} lockdown=integrity` },
    suites: ['preemption'],
  },
  ...([STABLE, '7'] as const).map((kernel) => ({
    title: `preemption with the BPF LSM, on Linux ${kernel}`,
    guest: { kernel, cpus: 1, append: kernel === STABLE ? 'preempt=full' : '' },
    suites: ['preemption'],
  })),
  {
    title: 'return probes, on Linux 7 without the BPF LSM',
    guest: { kernel: '7', append: WITHOUT_LSM },
    suites: [
      'return-probes',
      PROBES_TAKEOVER,
      KEPT_CHECKS,
      'lifecycle',
      'self-test',
      'nested-node',
      'denial-error',
    ],
    partly: ['return-probes'],
  },
];

/**
 * The kernel suite: the program, the addon and the agent's kernel side on Debian's stock kernels. Several guests run at
 * a time; their results come in the order of BOOTS.
 */
export const run: RunSuite = async (report, scope) => {
  const payload = [
    ...(await programPayload()),
    await imageLibbpf(),
    { path: FILE_SYSTEMS, source: await emptyFileSystems() },
  ];
  const title = process.env[BOOT_VARIABLE] ?? '';
  const wanted = process.env[SUITE_VARIABLE]?.split(',');
  if (scope === 'part') {
    report.note(
      `most suites on Linux ${STABLE}, few on the oldest and the newest; all on every kernel: npm test -- kernel`,
    );
  }
  const boots = BOOTS.filter((boot) => boot.title.includes(title))
    .map((boot) => ({
      ...boot,
      suites: suitesOf(boot, scope).filter((name) => wanted?.includes(name) ?? true),
    }))
    .filter(({ suites }) => suites.length > 0);
  const has = (suite: string): boolean => boots.some(({ suites }) => suites.includes(suite));
  const releases = new Set(has(TAKEOVER) ? testedReleases(scope) : []);
  if (has(PROBES_TAKEOVER)) releases.add(LAST_WITHOUT_PROBES).add(LAST_RELEASE);
  if (has(KEPT_CHECKS)) releases.add(LAST_RELEASE);
  payload.push(...(await releasesPayload(releases)));
  if (has(SHELLS) || has(RESTRICT)) {
    payload.push(
      { path: COREUTILS_SINGLE, source: await coreutilsSingle() },
      { path: RESTRICT_GUIDE, source: join(REPOSITORY, 'docs/guides/restrict-shells.md') },
    );
  }
  await runParts(
    boots,
    guestSlots(),
    report,
    async (boot, part) => await runBoot(boot, scope, payload, part),
  );
  return report.result();
};

/** The libbpf of the agent's image. The guest's own is newer and accepts relocations that this one rejects. */
async function imageLibbpf(): Promise<PayloadItem> {
  const architecture = architectureNamed('amd64');
  const directory = (await debianPackages(architecture)).directoryOf('libbpf1');
  const source = await readFile(join(directory, architecture.libraryDirectory, 'libbpf.so.1'));
  return { path: `${LIBRARIES}/libbpf.so.1`, source };
}

function suitesOf({ suites, partly = [] }: Boot, scope: SuiteScope): readonly string[] {
  return scope === 'whole' ? suites : partly;
}

async function runBoot(
  boot: Boot,
  scope: SuiteScope,
  payload: readonly PayloadItem[],
  report: SuiteReport,
): Promise<void> {
  report.heading(boot.title);
  const options = {
    cpus: guestCpus(scope),
    ...boot.guest,
    payload: boot.clang === undefined ? payload : await withProgramsOf(boot.clang, payload),
    env: { LD_LIBRARY_PATH: LIBRARIES, [SCOPE_VARIABLE]: scope },
    files: boot.suites.map((suite) => join(import.meta.dirname, `${suite}.guest.test.ts`)),
    timeoutMs: GUEST_BUDGET_MS,
    testTimeoutMs: TEST_BUDGET_MS,
  };
  const runGuest = async (to: SuiteReport) => await runGuestSuite(options, to);
  await (boot.suites.includes(INCIDENTS) ? checkIncidentPage(report, runGuest) : runGuest(report));
}
