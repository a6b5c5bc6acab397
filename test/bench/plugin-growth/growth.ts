// Measures how the processor time of the plugin's commands, and of the server of its browser page, grows with the input.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { EXIT_FINDING } from '../../../kubectl-plugin/src/base/exit-code.ts';
import type { Frame } from '../../../kubectl-plugin/src/ui/server/views.ts';
import { bundlePlugin } from '../../../tools/release/plugin/bundle.ts';
import { cpuSeconds } from '../../harness/host-agent/host-process.ts';
import { releasedPlugin } from '../../harness/released/released-programs.ts';
import { UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { serveApi } from '../age/served-api.ts';
import { createReport, type Measured, median, type Report } from '../figure.ts';
import type { PlayedObject } from '../played-objects.ts';
import { measureChildren } from '../processor-time.ts';
import { CLUSTER_COMMANDS, FILE_COMMANDS, SCREENS } from './command-lines.ts';
import { writeTeamFiles } from './team-files.ts';
import { createTeams, playTeam, type Shape } from './teams.ts';

/** They have 540 violations. */
const USUAL_TEAMS = 20;
const GROWTH = 10;
/** They have 15,012 violations. */
const MOST_TEAMS = 556;
const POLL_MS = 50;
const COMPARED_RELEASE = '0.10.0';
const COMPARED_RUNS = 3;

/** Processor time in seconds, by the name of the figure. */
type Times = Map<string, number>;

interface Scene {
  readonly plugin: string;
  readonly directory: string;
  readonly played: readonly PlayedObject[];
}

export async function benchPluginGrowth(report: (measured: Measured) => void): Promise<void> {
  const emit = createReport('plugin', report);
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-bench-'));
  try {
    const scene = { plugin: (await bundlePlugin(directory)).file, directory, played: await playTeam() };
    for (const [name, isSpread] of [
      ['together', false],
      ['spread', true],
    ] as const) {
      const usual = await measureAll(scene, { teams: USUAL_TEAMS, isSpread });
      const large = await measureAll(scene, { teams: USUAL_TEAMS * GROWTH, isSpread });
      let worstGrowth = 0;
      for (const [figure, seconds] of usual) {
        const largeSeconds = large.get(figure) ?? Number.NaN;
        emit(`${name}.${figure}_cpu_s`, seconds, 's');
        emit(`${name}.${figure}_large_cpu_s`, largeSeconds, 's');
        worstGrowth = Math.max(worstGrowth, largeSeconds / seconds);
      }
      emit(`${name}.worst_growth`, worstGrowth, 'times');
    }
    await compareWithRelease(scene, emit);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Compares the time for violations with that of an earlier release, because seconds differ much between machines. */
async function compareWithRelease(scene: Scene, emit: Report): Promise<void> {
  const release = UNTAGGED_RELEASES.find(({ version }) => version === COMPARED_RELEASE);
  if (release === undefined) throw new Error(`release ${COMPARED_RELEASE} is not known`);
  const released = { ...scene, plugin: await releasedPlugin(release) };
  const compare = async (figure: string, teams: number, measure: (measured: Scene) => Promise<number>) =>
    await withCluster(scene, { teams, isSpread: false }, async () => {
      const [before, now]: [number[], number[]] = [[], []];
      for (let run = 0; run < COMPARED_RUNS; run++) {
        before.push(await measure(released));
        now.push(await measure(scene));
      }
      emit(`${figure}_ratio`, median(now) / median(before), 'times');
      return median(now);
    });
  const listViolations = (each: Scene) => measureCommand(each, 'violations -A');
  const showViolations = async (each: Scene) =>
    (await measurePage(each)).get('page_violations') ?? Number.NaN;
  await compare('together.violations', USUAL_TEAMS, listViolations);
  await compare('together.page_violations', USUAL_TEAMS, showViolations);
  emit('violations_15000_cpu_s', await compare('violations_15000', MOST_TEAMS, listViolations), 's');
}

async function withCluster<T>(
  { directory, played }: Scene,
  shape: Shape,
  work: () => Promise<T>,
): Promise<T> {
  const stopServer = await serveApi(createTeams(played, shape), join(directory, 'config'));
  try {
    return await work();
  } finally {
    stopServer();
  }
}

async function measureAll(scene: Scene, shape: Shape): Promise<Times> {
  await writeTeamFiles(scene.directory, shape);
  return await withCluster(scene, shape, async () => {
    const times = await measurePage(scene);
    for (const [name, line] of Object.entries(CLUSTER_COMMANDS))
      times.set(name, await measureCommand(scene, `-n space-0 ${line}`));
    for (const [name, line] of Object.entries(FILE_COMMANDS))
      times.set(name, await measureCommand(scene, line));
    return times;
  });
}

function toProcess({ plugin, directory }: Scene, line: string) {
  const options = { cwd: directory, env: { KUBECONFIG: join(directory, 'config') }, maxBuffer: Infinity };
  return [process.execPath, [plugin, ...line.split(' ')], options] as const;
}

async function measureCommand(scene: Scene, line: string): Promise<number> {
  return await measureChildren(async () => {
    await promisify(execFile)(...toProcess(scene, line)).catch((error: unknown) => {
      if ((error as { readonly code?: number }).code !== EXIT_FINDING) throw error;
    });
  });
}

/** Each time counts from the start of the server, which is asked for one screen after the other. */
async function measurePage(scene: Scene): Promise<Times> {
  const server = spawn(...toProcess(scene, 'ui --no-browser'));
  const closed = once(server, 'close');
  try {
    const [printed] = (await Promise.race([once(server.stdout, 'data'), closed])) as unknown[];
    const { origin, hash } = new URL(String(printed).trim());
    const headers = { authorization: hash.replace('#token=', 'Bearer ') };
    const times: Times = new Map();
    for (const [name, query] of Object.entries(SCREENS)) {
      for (;;) {
        const { view, failure } = (await (
          await fetch(`${origin}/api/view?${query}`, { headers })
        ).json()) as Frame;
        if (failure !== undefined || view.kind === 'missing')
          throw new Error(`${query}: ${failure ?? 'not found'}`);
        if (view.kind !== 'loading') break;
        await sleep(POLL_MS);
      }
      times.set(`page_${name}`, cpuSeconds(server.pid ?? 0));
    }
    return times;
  } finally {
    server.kill('SIGINT');
    await closed;
  }
}
