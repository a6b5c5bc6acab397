import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { applicationDisk } from '../../harness/images/applications.ts';
import { nriRuntimeBinary } from '../../harness/nri-runtime/nri-runtime-binary.ts';
import { runParts } from '../../harness/runner/reports-in-turn.ts';
import type { RunSuite, SuiteReport, SuiteScope } from '../../harness/runner/report.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import { type Asset, cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { packagedGoProgram } from '../../../tools/host/conda-package.ts';
import { openPrivateApt } from '../../../tools/host/debian.ts';
import type { PayloadItem } from '../../harness/vm/guest-initramfs.ts';
import { guestSlots } from '../../harness/vm/guest-process.ts';
import { type GuestSuiteOptions, runGuestSuite } from '../../harness/vm/guest-suite.ts';
import { guestCpus } from '../../harness/vm/guest.ts';
import { KERNEL_SERIES } from '../../harness/vm/kernel-series.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import { architectureNamed } from '../../../tools/host/architecture.ts';
import { buildGate } from '../../../tools/release/images/gate-build.ts';
import { GATE_IN_GUEST } from '../../harness/gate/gate-in-guest.ts';
import { NRI_RUNTIME_PROGRAM } from './crio.ts';

/** The build in forky panics: it does not match its Go runtime. */
const RUNSC_DEBIAN_SUITE = 'trixie';
const GUEST_BUDGET_MS = 1_800_000;
const TEST_BUDGET_MS = 600_000;

/** The suites to run, separated by commas; all when it is not set. */
const ONLY_VARIABLE = 'RUNTIME_ENFORCER_SUITE';

interface Boot {
  readonly title: string;
  readonly guest: Pick<GuestSuiteOptions, 'kernel' | 'cgroups' | 'init' | 'containerdVersion'>;
  /** Names of test files here, without `.guest.test.ts`. */
  readonly suites: readonly string[];
  /** Whether the short form of the suite has this boot. */
  readonly isInShortForm?: true;
}

const BOOTS: readonly Boot[] = [
  {
    title: 'enforcement and learning, on Linux 6.12',
    guest: { kernel: '6.12' },
    suites: ['lists', 'policy-changes', 'attacks', 'learning', 'config-map'],
    isInShortForm: true,
  },
  {
    title: 'binding with the cgroupfs driver, on Linux 6.12',
    guest: { kernel: '6.12' },
    suites: ['pods', 'binding', 'all-pods', 'running-scripts', 'selection', 'conditions'],
  },
  {
    title: 'systemd with containerd 2 and emulated CRI-O, on Linux 6.12',
    guest: { kernel: '6.12', init: 'systemd' },
    suites: ['systemd', 'crio'],
  },
  {
    title: 'systemd with containerd 1.7, on Linux 6.12',
    guest: { kernel: '6.12', init: 'systemd', containerdVersion: '1.7' },
    suites: ['systemd'],
  },
  {
    title: 'the gate with containerd 2 and emulated CRI-O, on Linux 6.12',
    guest: { kernel: '6.12', init: 'systemd' },
    suites: ['gate', 'gate-crio'],
  },
  {
    title: 'the gate with containerd 1.7, on Linux 6.12',
    guest: { kernel: '6.12', containerdVersion: '1.7' },
    suites: ['gate'],
  },
  {
    title: 'files of the image and real applications, with systemd on Linux 6.12',
    guest: { kernel: '6.12', init: 'systemd' },
    suites: ['image-only'],
  },
  {
    title: 'hybrid cgroups, on Linux 6.1',
    guest: { kernel: '6.1', cgroups: 'hybrid' },
    suites: ['hybrid'],
  },
  {
    title: 'agent lifecycle, late binding and gVisor, on Linux 6.12',
    guest: { kernel: '6.12' },
    suites: ['agent-lifecycle', 'late-binding', 'gvisor'],
  },
  ...KERNEL_SERIES.filter((kernel) => kernel !== '6.12').map((kernel): Boot => ({
    title: `ConfigMap volumes, on Linux ${kernel}`,
    guest: { kernel },
    suites: ['config-map'],
  })),
];

/** The runtime suite: the shipped agent with real containers. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note(
      'agent lifecycle, late binding, policies for all pods, conditions, systemd, other runtimes, and more paths, cgroup layouts and kernels run by name: npm test -- runtime',
    );
  await runBoots(
    BOOTS.filter(({ isInShortForm }) => scope === 'whole' || isInShortForm),
    scope,
    report,
  );
  return report.result();
};

async function runBoots(all: readonly Boot[], scope: SuiteScope, report: SuiteReport): Promise<void> {
  const selected = selectSuites(process.env[ONLY_VARIABLE]);
  const payload = await agentPayload();
  const boots = all
    .filter(({ title }) => title.includes(process.env['RUNTIME_ENFORCER_BOOT'] ?? ''))
    .map((boot) => ({ ...boot, suites: boot.suites.filter((suite) => selected.has(suite)) }))
    .filter(({ suites }) => suites.length > 0);
  await runParts(boots, guestSlots(), report, async ({ title, guest, suites }, part) => {
    part.heading(title);
    await runGuestSuite(
      {
        ...guest,
        ...(suites.includes('image-only') && { disk: await applicationDisk() }),
        containerd: true,
        cpus: guestCpus(scope),
        env: { EXPECTED_CONTAINERD_VERSION: guest.containerdVersion ?? '2', [SCOPE_VARIABLE]: scope },
        payload: [...payload, ...(await runtimePayload(suites))],
        files: suites.map((suite) => join(import.meta.dirname, `${suite}.guest.test.ts`)),
        timeoutMs: GUEST_BUDGET_MS,
        testTimeoutMs: TEST_BUDGET_MS,
      },
      part,
    );
  });
}

/** The runtimes that the suites need and the guest's disk does not have. */
async function runtimePayload(suites: readonly string[]): Promise<readonly PayloadItem[]> {
  const payload: PayloadItem[] = [];
  if (suites.some((suite) => suite.startsWith('gate'))) {
    payload.push({ path: GATE_IN_GUEST, source: await buildGate(architectureNamed('amd64')) });
  }
  if (suites.some((suite) => suite.endsWith('crio'))) {
    payload.push({ path: NRI_RUNTIME_PROGRAM, source: await nriRuntimeBinary('0.11.0') });
  }
  if (suites.includes('conditions')) {
    const source = await packagedGoProgram('github.com/opencontainers/runc', '1.4.1');
    payload.push({ path: '/run/payload/runc-1.4', source });
  }
  if (suites.includes('gvisor')) {
    const asset: Asset = {
      kind: 'runsc',
      key: contentKey([RUNSC_DEBIAN_SUITE]),
      title: `gVisor from Debian ${RUNSC_DEBIAN_SUITE}`,
      make: async (directory) => {
        const apt = await openPrivateApt(join(directory, 'apt'), [RUNSC_DEBIAN_SUITE]);
        await apt.unpack(['runsc'], directory);
        await rm(join(directory, 'apt'), { recursive: true });
      },
    };
    payload.push({
      path: '/run/payload/runsc',
      source: join(await cachedAsset(asset), 'usr/bin/runsc'),
    });
  }
  return payload;
}

function selectSuites(names: string | undefined): ReadonlySet<string> {
  const known = BOOTS.flatMap(({ suites }) => suites);
  if (names === undefined) return new Set(known);
  const selected = names.split(',');
  for (const name of selected) {
    if (known.includes(name)) continue;
    throw new RangeError(
      `${ONLY_VARIABLE}: there is no suite ${JSON.stringify(name)}; there are ${known.join(', ')}`,
    );
  }
  return new Set(selected);
}
