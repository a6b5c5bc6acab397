import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFile, readFile } from 'node:fs/promises';
import { after, afterEach, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { OBJECTS, PROGRAMS, releaseDirectory } from '../../harness/kernel/guest-files.ts';
import { testedReleases } from '../../harness/released/releases.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { LISTED, createPlace, type Place } from './bound-place.ts';
import { openKernel, type Kernel } from './kernel.ts';
import { STORM_MIN, startStorm } from './storm.ts';

const run = promisify(execFile);
const PIN_ROOT = '/sys/fs/bpf/takeover';
/** The test ends the storm, after the takeover. */
const STORM_S = 600;
const CAPACITY = 65_536;
const NAMESPACE = 'kernel';
const CONTAINER = 'app';
const [ALLOWED, UNLISTED] = ['/usr/bin/allowed', '/usr/bin/forbidden'];
/** Stands in another table than the others. */
const LONG_PATH = `/opt/${'long/'.repeat(60)}program`;
const [MATCHED, DENIED, CREATED, SHELL] = ['/app/v1/server', '/app/v1/apt-get', '/app/v2/server', '/bin/sh'];
/** Only the first of several policies allows it. */
const ONLY_OWN = '/app/v1/tool';
const PROBE = [SHELL, '-c', '0 probe'];
/** Executes its arguments. A direct exec of the shell counts as the runtime's, for which no text is listed. */
const APPLICATION = '/app/v1/relay';

interface Usage {
  /** The `executables` of each policy of the container. The first is its own. */
  readonly policies: readonly { readonly allowed?: readonly string[]; readonly [setting: string]: unknown }[];
  readonly forbidden: readonly string[];
  readonly allowed: readonly (readonly string[])[];
}

const listed = { allowed: [...LISTED, LONG_PATH] };
const patterns = { ...listed, allowedPatterns: ['/app/*/server'], drift: 'Deny' };
const conditions = {
  ...patterns,
  allowedPatterns: ['/app/*/*'],
  denied: ['/app/*/apt*'],
  allowedInScripts: [SHELL],
  allowedCommands: [{ command: PROBE }],
};
const onlyImage = { allowed: [LONG_PATH], imageFiles: 'All', drift: 'Deny', denied: [ONLY_OWN] };
const onlyImageWithDrift = { ...onlyImage, allowed: [LONG_PATH, CREATED], allowedDrift: [CREATED] };
const widePlaceholders: Usage = {
  policies: [
    { ...conditions, allowedDrift: [CREATED], allowedShellCommands: ['0 host {}', '0 file {}{}'] },
    onlyImageWithDrift,
  ],
  forbidden: [UNLISTED, DENIED, SHELL, ONLY_OWN],
  allowed: [
    [LONG_PATH],
    [MATCHED],
    PROBE,
    [CREATED],
    [APPLICATION, SHELL, '-c', '0 host a.example'],
    [APPLICATION, SHELL, '-c', "0 file 'a b'"],
  ],
};
const initFiles: Usage = {
  ...widePlaceholders,
  policies: widePlaceholders.policies.map((executables) => ({ ...executables, initFiles: 'Allow' })),
};
/** The features of each release, with an exec that each of them decides. */
const USAGES = {
  '0.1.0': { policies: [listed], forbidden: [UNLISTED], allowed: [[LONG_PATH]] },
  '0.1.0+2': { policies: [patterns], forbidden: [UNLISTED, CREATED], allowed: [[LONG_PATH], [MATCHED]] },
  '0.2.0': {
    policies: [conditions, onlyImage],
    forbidden: [UNLISTED, CREATED, DENIED, SHELL, ONLY_OWN],
    allowed: [[LONG_PATH], [MATCHED], PROBE],
  },
  '0.3.0': {
    policies: [{ ...conditions, allowedDrift: [CREATED] }, onlyImageWithDrift],
    forbidden: [UNLISTED, DENIED, SHELL, ONLY_OWN],
    allowed: [[LONG_PATH], [MATCHED], PROBE, [CREATED]],
  },
  '0.4.0': {
    policies: [
      { ...conditions, allowedDrift: [CREATED], allowedShellCommands: ['0 host {}'] },
      onlyImageWithDrift,
    ],
    forbidden: [UNLISTED, DENIED, SHELL, ONLY_OWN],
    allowed: [[LONG_PATH], [MATCHED], PROBE, [CREATED], [APPLICATION, SHELL, '-c', '0 host a.example']],
  },
  '0.5.0': widePlaceholders,
  '0.6.0': initFiles,
  '0.7.0': initFiles,
  '0.8.0': initFiles,
  '0.9.0': initFiles,
  '0.9.1': initFiles,
  '0.9.2': initFiles,
  '0.10.0': initFiles,
  '0.11.0': initFiles,
} satisfies Record<string, Usage>;

describe('an agent after a released one', () => {
  let place: Place;
  let kernel: Kernel | undefined;

  before(async () => {
    await run('modprobe', ['overlay']);
    const own = await openKernel(undefined, { pinRoot: PIN_ROOT });
    const programs = [LONG_PATH, MATCHED, DENIED, ONLY_OWN, '/app/v2/other'].map(
      (path) => [path, `${PROGRAMS}/tiny`] as const,
    );
    const relay = `${PROGRAMS}/relay`;
    const files = { ...Object.fromEntries(programs), [SHELL]: relay, [APPLICATION]: relay };
    place = await createPlace(own, 'takeover', [], { files });
    await own.stop({ release: true });
    await copyFile(`${PROGRAMS}/tiny`, `/proc/${place.pid}/root${CREATED}`);
    for (const path of USAGES['0.2.0'].forbidden) strictEqual(await place.exec(path), 'ran', path);
  });
  afterEach(async () => {
    await kernel?.stop({ release: true });
    kernel = undefined;
  });
  after(async () => await place.close());

  /** The released agent binds the place to its policies, and ends. */
  const pinAs = async (name: string, { policies }: Usage): Promise<void> => {
    const { cgroup, level, pid, mountNamespace } = place;
    const objects = policies.map((executables, index) => ({
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: `removed-${index}`, namespace: NAMESPACE },
      spec: { mode: 'protect', rulesByContainer: { [CONTAINER]: { executables } } },
    }));
    const task = {
      pinRoot: PIN_ROOT,
      capacity: CAPACITY,
      cgroup,
      level,
      pid,
      mountNamespace,
      container: CONTAINER,
      policies: objects,
    };
    await run(process.execPath, [`${releaseDirectory(name)}/pins.mjs`, JSON.stringify(task)]);
  };

  const expectDecisions = async ({ forbidden, allowed }: Usage): Promise<void> => {
    for (const path of forbidden) strictEqual(await place.exec(path), 'EPERM', path);
    for (const argv of allowed) strictEqual(await place.exec(...argv), 'ran', argv.join(' '));
  };

  /** The processes of the storm. */
  const stormPids = async (): Promise<number[]> =>
    (await readFile(`${place.cgroup}/cgroup.procs`, 'utf8'))
      .trim()
      .split('\n')
      .map(Number)
      .filter((pid) => pid !== place.pid);

  for (const { name } of testedReleases(IS_WHOLE_SUITE ? 'whole' : 'part')) {
    const usage: Usage = USAGES[name];
    // Another capacity makes the agent copy every map, so the short form has it only once.
    const capacities = IS_WHOLE_SUITE
      ? [CAPACITY, 2 * CAPACITY]
      : [name === '0.1.0' ? 2 * CAPACITY : CAPACITY];
    for (const capacity of capacities) {
      it(`takes over from ${name} without a gap, with ${capacity === CAPACITY ? 'the same' : 'another'} capacity`, async () => {
        await pinAs(name, usage);
        await expectDecisions(usage);
        // The pauses leave the agent enough of a single CPU.
        const storm = startStorm(place, STORM_S, `${[...usage.forbidden, ALLOWED].join(',')}@2000`);
        await eventually('the storm runs', async () => ((await stormPids()).length > 1 ? true : undefined));
        let opened: Kernel;
        try {
          // An object with the bytes of the release's own would be adopted, and not replaced.
          opened = kernel = await openKernel(undefined, {
            pinRoot: PIN_ROOT,
            capacity,
            objectPath: OBJECTS.rebuilt,
          });
          const { allowed: start = 0n } = await opened.enforcer.outcomes();
          await eventually('the new program has checked enough execs', async () => {
            const { allowed = 0n } = await opened.enforcer.outcomes();
            return allowed - start > STORM_MIN ? true : undefined;
          });
        } finally {
          process.kill(Math.min(...(await stormPids())), 'SIGTERM');
        }
        const counts = await storm;
        for (const path of usage.forbidden) {
          deepStrictEqual([path, counts.of(path).ran, counts.of(path).other], [path, 0, 0]);
          ok(counts.of(path).denied >= STORM_MIN, JSON.stringify([path, counts.of(path)]));
        }
        strictEqual(counts.of(ALLOWED).denied, 0);
        strictEqual(opened.enforcer.attachment.adopted, 'replaced');
        strictEqual(opened.enforcer.pending, false);

        await expectDecisions(usage);
        const outside = await opened.counted(
          async () => await place.enterMounts('attack', 'plain', UNLISTED),
        );
        strictEqual(outside['escaped_cgroup'], 1, JSON.stringify(outside));

        const [slot] = await opened.slots.adopt();
        strictEqual(slot?.cgroupId, place.cgroupId);
        const rules = [slot, ...(slot.further ?? [])];
        strictEqual(rules.length, usage.policies.length);
        for (const [index, { policyId }] of rules.entries()) {
          const key = `${NAMESPACE}/removed-${index}`;
          strictEqual(opened.table.inherit(key, CONTAINER, policyId)?.listed, true);
          const state = opened.table.state(key);
          deepStrictEqual([state?.state, state?.mode], ['retained', 'protect']);
          ok((state?.paths ?? 0) >= (usage.policies[index]?.allowed?.length ?? 0));
        }
        await opened.table.dropInherited();
        await opened.table.settled();
        await expectDecisions(usage);
      });
    }
  }
});
