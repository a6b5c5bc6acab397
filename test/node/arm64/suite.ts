import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { architectureNamed } from '../../../tools/host/architecture.ts';
import { buildGate } from '../../../tools/release/images/gate-build.ts';
import { GATE_IN_GUEST } from '../../harness/gate/gate-in-guest.ts';
import { buildImages } from '../../../tools/release/images/build.ts';
import { ADDON_FILE, crossBuildAddon } from '../../../tools/release/images/cross-build.ts';
import { IMAGE_PROGRAMS } from '../../../tools/release/images/programs.ts';
import { buildGuestPrograms } from '../../harness/guest-programs/build.ts';
import { readBusybox } from '../../harness/images/busybox.ts';
import { agentPayload } from '../../harness/runtime/agent-payload.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runParts } from '../../harness/runner/reports-in-turn.ts';
import { runTest } from '../../harness/runner/run-test.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import { diskAsset } from '../../harness/vm/assets-disk.ts';
import type { PayloadItem } from '../../harness/vm/guest-initramfs.ts';
import { guestSlots } from '../../harness/vm/guest-process.ts';
import { type GuestSuiteOptions, runGuestSuite } from '../../harness/vm/guest-suite.ts';
import { guestCpus, runInGuest } from '../../harness/vm/guest.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { programPayload } from '../../harness/kernel/program-payload.ts';

const ARM64 = architectureNamed('arm64');
const GUEST = { architecture: 'arm64', kernel: '6.12', timeoutMs: 2_400_000 } as const;
const TEST_TIMEOUT_MS = 900_000;
/** Selects test files by name, separated by commas. */
const SUITE_VARIABLE = 'RUNTIME_ENFORCER_SUITE';
/** Selects the test of the container images. */
const IMAGES = 'images';

interface Boot {
  readonly title: string;
  readonly directory: 'kernel' | 'runtime';
  /** Without `.guest.test.ts`. */
  readonly files: readonly string[];
  readonly guest?: Pick<GuestSuiteOptions, 'kernel' | 'append'>;
}

const BOOTS: readonly Boot[] = [
  {
    title: 'exec decisions',
    directory: 'kernel',
    files: [
      'decisions',
      'outcomes',
      'conditions',
      'evasion',
      'cgroups',
      'containers',
      'changes',
      'names',
      'mounts',
      'agreement',
      'self-test',
      'nested-node',
    ],
  },
  {
    title: 'program replacement, long paths and load',
    directory: 'kernel',
    files: ['lifecycle', 'paths', 'preemption'],
  },
  {
    title: 'return probes',
    directory: 'kernel',
    files: ['return-probes'],
    guest: { kernel: '7', append: 'lsm=landlock,lockdown,yama' },
  },
  {
    title: 'containers',
    directory: 'runtime',
    files: ['pods', 'binding', 'lists', 'policy-changes', 'attacks', 'learning', 'config-map'],
  },
  { title: 'agent lifecycle', directory: 'runtime', files: ['agent-lifecycle'] },
  { title: 'the gate', directory: 'runtime', files: ['gate'] },
  { title: 'late binding', directory: 'runtime', files: ['late-binding'] },
];

/** Runs the kernel tests, the runtime tests and the container images on emulated arm64, cross-built on amd64. */
export const run: RunSuite = async (report, scope) => {
  const selected = process.env[SUITE_VARIABLE]?.split(',');
  const isSelected = (name: string): boolean => selected?.includes(name) ?? true;
  const boots = BOOTS.filter(({ files }) => files.some(isSelected));
  const payloads = {
    kernel: await toArm64Payload(await programPayload()),
    runtime: boots.some(({ directory }) => directory === 'runtime')
      ? [
          ...(await toArm64Payload(await agentPayload())),
          { path: GATE_IN_GUEST, source: await buildGate(ARM64) },
        ]
      : [],
  };
  await runParts(boots, guestSlots(), report, async ({ title, directory, files, guest }, part) => {
    part.heading(`${title}, on Linux ${(guest ?? GUEST).kernel} for arm64`);
    await runGuestSuite(
      {
        ...GUEST,
        ...guest,
        containerd: directory === 'runtime',
        cpus: guestCpus(scope),
        env: { [SCOPE_VARIABLE]: scope },
        payload: payloads[directory],
        files: files
          .filter(isSelected)
          .map((name) => join(import.meta.dirname, '..', directory, `${name}.guest.test.ts`)),
        testTimeoutMs: TEST_TIMEOUT_MS,
      },
      part,
    );
  });
  if (isSelected(IMAGES)) {
    report.heading('container images for arm64');
    await runTest(report, 'every image starts, and the addon loads in the agent image', testImages);
  }
  return report.result();
};

/** Replaces the addon and the guest programs with their arm64 builds. */
async function toArm64Payload(payload: readonly PayloadItem[]): Promise<readonly PayloadItem[]> {
  const builds: Readonly<Record<string, PayloadItem['source']>> = {
    ...(await buildGuestPrograms('arm64')),
    [ADDON_FILE]: await crossBuildAddon(ARM64),
    busybox: await readBusybox('arm64'),
  };
  return payload.map((item) => ({ ...item, source: builds[basename(item.path)] ?? item.source }));
}

async function testImages(): Promise<void> {
  const directory = await createRunDirectory();
  try {
    const images = await buildImages(IMAGE_PROGRAMS, {
      architecture: ARM64,
      repository: 'test.local',
      directory,
    });
    const ctr = 'ctr -n k8s.io run --rm';
    const script = [
      ...images.map(({ ref, name }) => `${ctr} ${ref} ${name} ${name} --version`),
      `${ctr} test.local/agent:${PRODUCT_VERSION} addon node -r /opt/runtime-enforcer/${ADDON_FILE} -p process.arch`,
    ];
    const { exitCode, output } = await runInGuest({
      ...GUEST,
      containerd: true,
      disk: await diskAsset(images, 'product-disk', { suite: 'forky', architecture: 'arm64' }),
      payload: [],
      command: ['sh', '-ec', script.join('\n')],
    });
    assert.equal(exitCode, 0, output);
    assert.deepEqual(output.trim().split('\n'), [...images.map(() => PRODUCT_VERSION), 'arm64']);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
