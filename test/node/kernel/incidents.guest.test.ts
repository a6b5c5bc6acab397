import { ok, strictEqual } from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { suggestCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { IMAGE_SETTINGS } from '@runtime-enforcer/kubectl-plugin/plans/policies/namespace-policy';
import { PROGRAMS } from '../../harness/kernel/guest-files.ts';
import { createPlace, type Place } from './bound-place.ts';
import { NO_POLICY, runInContainer, toLearnedPolicy, withPolicy } from './container-runs.ts';
import {
  DROPPED,
  INCIDENTS,
  LOADING,
  PROTECTIONS,
  RESULT_PREFIX,
  SHELL,
  type Incident,
  type Protection,
  type Run,
} from './incidents.ts';
import { openKernel, type Kernel } from './kernel.ts';

const RELAY = `${PROGRAMS}/relay`;
/** The exit code of a guest program whose exec or mapping failed with EPERM. */
const DENIED = 66;
/** What a guest program that is named `node` prints for a denied exec, because the kernel answers it with EACCES. */
const DENIED_TO_NODE = 'exec: EACCES\n';

const POLICIES: Readonly<Record<Protection, (incident: Incident) => WorkloadPolicy>> = {
  image: () => policyWith({ executables: IMAGE_SETTINGS }),
  'image, restricted': (incident) =>
    policyWith({ executables: { ...IMAGE_SETTINGS, shells: 'Deny', ...toShellException(incident) } }),
  learned: (incident) => learnedPolicy(incident, { restricts: false }),
  'learned, restricted': (incident) => learnedPolicy(incident, { restricts: true }),
};

/** Texts that differ in a value become the entry that the plugin offers for them. */
function toShellException({ shellCaller, shellTexts = [] }: Incident): object {
  if (shellCaller !== undefined) return { shellCallers: [shellCaller] };
  const seen = shellTexts.map((text) => ({
    executablePath: SHELL,
    command: ['sh', '-c', text],
    isCut: false,
    count: 1,
  }));
  return {
    allowedShellCommands: suggestCommands(seen).flatMap((offer) =>
      offer.kind === 'listed' ? offer.text : [],
    ),
  };
}

function toShellCalls({ usual: [server = ''], shellTexts = [] }: Incident): Run[] {
  return shellTexts.map((text) => [server, SHELL, '-c', text]);
}

function programsOf(run: Run): Run {
  const end = run.findIndex((word) => !word.startsWith('/'));
  return end < 0 ? run : run.slice(0, end);
}

function learnedPolicy(incident: Incident, options: { readonly restricts: boolean }): WorkloadPolicy {
  const programs = [SHELL, ...programsOf(incident.usual)];
  const execs = [
    ...programs.map((path, index) => ({ path, caller: programs[index - 1] ?? FIRST_PROGRAM })),
    ...toShellCalls(incident).map(([caller = '', ...command]) => ({ path: SHELL, caller, command })),
  ];
  return toLearnedPolicy({ execs, running: incident.usual.slice(0, 1) }, options);
}

describe('public incidents', () => {
  let kernel: Kernel;
  let place: Place;
  const results: number[][] = [];

  const isDenied = async (policyId: number, run: Run, origin: 'entrypoint' | 'exec'): Promise<boolean> => {
    const argv = origin === 'exec' ? run : [SHELL, ...run];
    const { exitCode, output, violations } = await runInContainer(kernel, place, { argv, policyId, origin });
    if (output === DENIED_TO_NODE && violations > 0) return true;
    ok(exitCode === 0 || exitCode === DENIED, `${argv.join(' ')}: exit code ${exitCode}`);
    return exitCode === DENIED;
  };

  /** Returns the number of the first step that is denied, or 0. */
  const replay = async (policyId: number, incident: Incident): Promise<number> => {
    const { usual, steps } = incident;
    for (const run of [usual, ...toShellCalls(incident)])
      ok(!(await isDenied(policyId, run, 'entrypoint')), `the usual run ${run.join(' ')} is denied`);
    for (const [index, { run, isOutside }] of steps.entries())
      if (run && (await isDenied(policyId, run, isOutside ? 'exec' : 'entrypoint'))) return index + 1;
    return 0;
  };

  before(async () => {
    kernel = await openKernel();
    // Keeps the programs attached between the policies, because loading them takes seconds in a guest.
    kernel.enforcer.fileChecks.require('tests', ['drift', 'libraries']);
    const image = INCIDENTS.flatMap(({ usual, steps }) => [usual, ...steps.map(({ run = [] }) => run)])
      .flatMap(programsOf)
      .filter((path) => !DROPPED.includes(path))
      .map((path) => [path, LOADING.includes(path) ? `${PROGRAMS}/fileuse` : RELAY] as const);
    place = await createPlace(kernel, 'incidents', [], { files: Object.fromEntries(image) });
    for (const path of DROPPED) copyFileSync(`${PROGRAMS}/marker`, `/proc/${place.pid}/root${path}`);
  });
  after(async () => {
    console.log(`${RESULT_PREFIX}${JSON.stringify(results)}`);
    await place.close();
    await kernel.stop();
  });

  for (const incident of INCIDENTS) {
    it(`replays ${incident.title}`, async () => {
      strictEqual(await replay(NO_POLICY, incident), 0, 'a step fails without a policy');
      const row: number[] = [];
      for (const protection of PROTECTIONS) {
        const policy = POLICIES[protection](incident);
        row.push(await withPolicy(kernel, policy, async (policyId) => await replay(policyId, incident)));
      }
      results.push(row);
    });
  }
});
