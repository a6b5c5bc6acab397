// `npm test -- hardened` boots Linux with containerd 2 in five ways. In each boot, the agent's image
// runs with the chart's default security context and host mounts, and takes its policies from a directory.
// The agent learns a workload, denies a dropped program, a dropped library and a shell, and takes over from a
// killed agent. Before that, the gate's container runs by itself.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { architectureNamed } from '../../../tools/host/architecture.ts';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import { withFileLock } from '../../../tools/host/file-lock.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { buildImages } from '../../../tools/release/images/build.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { imageProgramNamed } from '../../../tools/release/images/programs.ts';
import { measureInGuest } from '../../bench/guest-run.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { workloadOf } from '../../harness/chart/rendered-pods.ts';
import { buildGuestPrograms } from '../../harness/guest-programs/build.ts';
import { buildTestImages } from '../../harness/images/build.ts';
import { readBusybox } from '../../harness/images/busybox.ts';
import { createToolboxLayer } from '../../harness/images/toolbox.ts';
import type { RunSuite, SuiteReport } from '../../harness/runner/report.ts';
import { runParts } from '../../harness/runner/reports-in-turn.ts';
import { DEFAULT_SYSTEM, diskAsset } from '../../harness/vm/assets-disk.ts';
import { guestSlots } from '../../harness/vm/guest-process.ts';
import { runGuestSuite } from '../../harness/vm/guest-suite.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import { AGENT_POD_FILE, GATE_POD_FILE, toAgentPod } from './agent-pod.ts';
import { BOOT_NAME_VARIABLE, BOOTS, WORKLOAD_IMAGE } from './boots.ts';

const GUEST_BUDGET_MS = 1_800_000;
const TEST_BUDGET_MS = 900_000;
const AMD64 = architectureNamed('amd64');

/** The agent's image with the chart's security context, on kernels that are set up as other distributions do it. */
export const run: RunSuite = async (report) => {
  const wanted = process.env['RUNTIME_ENFORCER_BOOT'] ?? '';
  const boots = Object.entries(BOOTS).filter(([, { title }]) => title.includes(wanted));
  const { disk, agentImage } = await buildDisk();
  const daemonSet = workloadOf(await renderChart(), 'agent');
  const gate = daemonSet.pod.containers.find(({ name }) => name === 'gate');
  if (gate === undefined) throw new Error("the agent's pod has no gate");
  const pods = {
    [AGENT_POD_FILE]: toAgentPod(daemonSet, agentImage),
    [GATE_POD_FILE]: toAgentPod({ ...daemonSet, container: gate }, agentImage),
  };
  await runParts(boots, guestSlots(), report, async ([name, { title, guest }], part) => {
    part.heading(title);
    await runGuestSuite(
      {
        ...guest,
        disk,
        containerd: true,
        cpus: 1,
        env: { [BOOT_NAME_VARIABLE]: name },
        payload: Object.entries(pods).map(([path, pod]) => ({
          path,
          source: Buffer.from(JSON.stringify(pod)),
        })),
        files: ['gate', 'hardened'].map((file) => join(import.meta.dirname, `${file}.guest.test.ts`)),
        timeoutMs: GUEST_BUDGET_MS,
        testTimeoutMs: TEST_BUDGET_MS,
      },
      part,
    );
    if (name === 'lockdown') await printExecCost(part);
  });
  return report.result();
};

async function printExecCost(report: SuiteReport): Promise<void> {
  await measureInGuest(
    'blinded-exec.guest.ts',
    ({ figure, value, unit }) => report.note(`${figure}: ${Math.round(value).toLocaleString('en')} ${unit}`),
    { ...BOOTS.lockdown.guest, instructionCounted: true, timeoutMs: GUEST_BUDGET_MS },
  );
}

async function buildDisk(): Promise<{ disk: string; agentImage: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-hardened-'));
  try {
    const agent = await withFileLock(
      join(cacheDirectory(), 'locks', 'build'),
      async () => await buildAgentImage(directory),
      () => printProgress('waiting for another process that builds'),
    );
    const images = [...(await buildTestImages()), await buildWorkloadImage(directory), agent];
    const system = { ...DEFAULT_SYSTEM, hasSecurityModules: true } as const;
    return { disk: await diskAsset(images, 'hardened-disk', system), agentImage: agent.ref };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function buildAgentImage(directory: string): Promise<ImageTar> {
  await runHostCommand(['npm', 'run', '--silent', 'build'], { cwd: REPOSITORY });
  const options = { architecture: AMD64, repository: 'test.local', directory };
  const [image] = await buildImages([imageProgramNamed('agent')], options);
  if (image === undefined) throw new Error('the build has no image of the agent');
  return image;
}

async function buildWorkloadImage(directory: string): Promise<ImageTar> {
  const paths = await buildGuestPrograms();
  const programs = new Map<string, Uint8Array>();
  for (const name of ['execstorm', 'fileuse', 'marker', 'pause'] as const) {
    programs.set(name, await readFile(paths[name]));
  }
  const layer = await createImageLayer(createToolboxLayer(await readBusybox('amd64'), programs), 'none');
  const { tar } = await createOciImage(WORKLOAD_IMAGE, AMD64, [layer], { path: '/usr/bin:/bin' });
  const tarPath = join(directory, 'workload.tar');
  await writeFile(tarPath, tar);
  return { ref: WORKLOAD_IMAGE, tarPath };
}
