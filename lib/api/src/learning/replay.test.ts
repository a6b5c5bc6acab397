import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decideRecorded } from '../policy/recorded-exec.ts';
import { FILE_STATES, isChanged } from '../resources/file-state.ts';
import { MAX_OBSERVED_LOADS } from '../resources/limits.ts';
import { workloadPolicyObject, workloadPolicyProposalObject } from '../resources/plain-object.ts';
import { parseWorkloadPolicyProposal, type LoadedFile } from '../resources/workload-policy-proposal.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import { CHAINS, learnChain, parseExecs, podSpecOf, type Chain } from '../testing/learned-chains.ts';
import { mergeLoads } from './learned-files.ts';
import type { ProgramNode } from './program-tree.ts';
import { promote, strengthenProposal } from './promotion.ts';
import { proposeConditions } from './proposed-conditions.ts';
import { replayProposal } from './replay.ts';
import { rulesIn } from '../testing/rules-example.ts';

const library = (path: string, fileState: LoadedFile['fileState'] = 'Created'): LoadedFile => ({
  path,
  loadedAs: 'Library',
  fileState,
});

/** Learns and promotes, through the stored forms of the proposal and the policy. */
function promoteChain(chain: Chain, restricts: boolean) {
  const stored = parseWorkloadPolicyProposal(workloadPolicyProposalObject(learnChain(chain)));
  if (!stored.ok) throw new Error(JSON.stringify(stored.errors));
  const result = strengthenProposal(stored.value, podSpecOf(chain), { restricts, deniesDrift: true });
  if (!result.ok) throw new Error(result.problems.join());
  const promoted = promote(result.proposal, 'protect');
  const policy = promoted.ok ? parseWorkloadPolicy(workloadPolicyObject(promoted.value)) : promoted;
  if (!policy.ok) throw new Error(JSON.stringify(policy.errors));
  const { spec } = policy.value;
  const passes = (exec: Omit<Parameters<typeof decideRecorded>[1], 'containerName'>): boolean =>
    decideRecorded(rulesIn(spec), { containerName: 'app', ...exec }).outcome === 'allowed';
  return { ...result, spec, passes, rules: spec.rulesByContainer.get('app')?.executables };
}

const S6: Chain = {
  execs: parseExecs(`
    FirstProgram /init
    /bin/dash /bin/cp
    /bin/dash /bin/s6-svscan
    /bin/s6-svscan /bin/s6-supervise
    /bin/s6-supervise /run/service/cache/run
    /bin/dash /bin/server`),
  running: ['/bin/s6-svscan', '/bin/s6-supervise', '/bin/server'],
  files: { states: { '/run/service/cache/run': 'Created' } },
};

describe.each([false, true])('a promoted policy, with conditions: %s', (restricts) => {
  it('exempts a copied script from drift, and nothing else', () => {
    const { rules, denials, warnings } = promoteChain(S6, restricts);
    expect(rules).toMatchObject({ drift: 'Deny', allowedDrift: ['/run/service/cache/run'] });
    expect(denials).toEqual([]);
    expect(warnings).toContain(
      'container app: the policy lets /run/service/cache/run run even after the container has written it. During learning, it ran once, while the container was starting, started by /bin/s6-supervise',
    );
  });

  it('lists generated names as patterns, which fit the next start', () => {
    const loads = [
      library('/tmp/_MEIa1B2c3/libpython3.13.so'),
      library('/tmp/_MEIa1B2c3/lib-dynload/_ssl.so'),
      library('/root/.cache/JNA/temp/jna1234567890123.tmp (deleted)'),
      library('/memfd:doublemapper', 'Volume'),
    ];
    const build = '/workspace/run.hDGJpo/ci/build.sh';
    const execs = parseExecs(`FirstProgram /bin/dash\n/bin/dash ${build}\n/bin/dash /bin/server`);
    const chain = {
      execs,
      running: ['/bin/server'],
      files: { loads, states: { [build]: 'Volume' } },
    } as const;
    const { rules, passes } = promoteChain(chain, restricts);
    expect(rules).toMatchObject({
      allowedLibraries: ['/root/.cache/JNA/temp/jna*.tmp', '/tmp/_MEI*/**'],
      memoryFiles: 'Allow',
    });
    expect(JSON.stringify(rules)).not.toContain('hDGJpo');
    const next = { executablePath: '/workspace/run.mGM8Hb/ci/build.sh', fileState: 'Volume' } as const;
    expect(passes({ ...next, caller: '/bin/dash' })).toBe(true);
    expect(passes({ ...next, caller: '/bin/server' })).toBe(!restricts);
  });

  it("lists a library without its version, and never a library's directory", () => {
    const loads = [
      library('/tmp/libzstd-jni-1.5.6-1012345678901234567.so'),
      library('/tmp/8812345678901234567.so'),
    ];
    const { rules, denials } = promoteChain({ ...S6, files: { loads } }, restricts);
    expect(rules?.allowedLibraries).toEqual(['/tmp/libzstd-jni-*.so']);
    expect(denials).toEqual([expect.stringContaining('the library /tmp/8812345678901234567.so')]);
  });

  it('names a container with more libraries than learning keeps', () => {
    const loads = Array.from({ length: MAX_OBSERVED_LOADS + 1 }, (_, at) =>
      library(`/venv/m${at}.so`, 'Volume'),
    );
    const { denials, rules } = promoteChain({ ...S6, files: { loads } }, restricts);
    expect(rules?.allowedLibraries).toHaveLength(MAX_OBSERVED_LOADS);
    expect(denials).toEqual([expect.stringContaining('Either the container loads too many libraries')]);
  });

  it("is that of earlier releases for an earlier agent's proposal, and says what that means", () => {
    const { rules, warnings, passes } = promoteChain(CHAINS.tomcat, restricts);
    expect(rules?.libraries).toBe(restricts ? 'Allow' : undefined);
    expect(passes({ executablePath: '/tmp/a.so', fileState: 'Created', loadedAs: 'Library' })).toBe(
      restricts,
    );
    expect(warnings.join('\n')).toContain(
      restricts
        ? 'the policy still lets the container load a library that an attacker has written'
        : 'not from the image will be a violation',
    );
  });

  it('runs every exec and load that was learned, as the replay says, and no dropped file', async () => {
    const programs = [
      '/bin/dash',
      '/bin/env',
      '/app/server',
      '/app/tool',
      '/run/s/run',
      '/w/tmp.Xk3Lp9QzRt/b',
    ];
    const program = fc.constantFrom(...programs);
    const state = fc.constantFrom(...FILE_STATES);
    const chains = fc.record({
      first: program,
      calls: fc.array(fc.tuple(program, program, fc.option(fc.constantFrom('id', 'ls /a', 'ls /b'))), {
        maxLength: 10,
      }),
      running: fc.subarray(programs),
      states: fc.dictionary(program, state),
      loads: fc.array(
        fc.record({
          path: fc.constantFrom('/tmp/a.so', '/tmp/jna12345678901.tmp', '/v/bin/python'),
          loadedAs: fc.constantFrom('Library', 'Interpreter'),
          fileState: state.filter((each) => each !== 'Image'),
        }),
        { maxLength: 4 },
      ),
    });
    await fc.assert(
      fc.property(chains, ({ first, calls, running, states, loads }) => {
        const execs = parseExecs(
          [`FirstProgram ${first}`, ...calls.map((each) => each.join(' ').trim())].join('\n'),
        );
        const { denials, passes } = promoteChain({ execs, running, files: { states, loads } }, restricts);
        const started = new Set(execs.map(({ path }) => path));
        const denied = execs.filter(
          ({ path, caller, command }) =>
            !passes({
              executablePath: path,
              caller,
              callerChanged: started.has(caller) && isChanged(states[caller]),
              fileState: states[path] ?? 'Image',
              ...(command && { arguments: command }),
            }),
        );
        expect([
          denied,
          loads.filter(({ path, ...facts }) => !passes({ executablePath: path, ...facts })),
          denials,
        ]).toEqual([[], [], []]);
        for (const fileState of ['Created', 'Volume'] as const)
          for (const loadedAs of ['Program', 'Library'] as const)
            expect(passes({ executablePath: '/tmp/dropped', fileState, loadedAs, caller: '/bin/dash' })).toBe(
              false,
            );
      }),
      { numRuns: 300 },
    );
  });
});

it.each(Object.entries(CHAINS))('replays %s without a denial', (_, chain) => {
  expect(promoteChain({ ...chain, files: {} }, true).denials).toEqual([]);
});

it('names each observation that a policy would deny, with its caller or its use', () => {
  const chain = { ...S6, files: { ...S6.files, loads: [library('/tmp/a.so')] } };
  const { spec } = promoteChain(
    { ...S6, execs: S6.execs.slice(0, -1).concat(parseExecs('/bin/cp /bin/server')), files: {} },
    true,
  );
  expect(replayProposal(learnChain(chain), spec, podSpecOf(chain)).denials).toEqual([
    'container app: /run/service/cache/run (Changed)',
    'container app: the library /tmp/a.so (Changed)',
  ]);
});

it('merges loads in any order, and keeps the state that is farthest from the image', () => {
  const parts = [
    { files: [library('/tmp/jna2222222222.tmp', 'Volume')] },
    { fromStart: true, files: [library('/tmp/jna1111111111.tmp')] },
  ];
  expect(mergeLoads(parts)).toEqual({ fromStart: true, files: [library('/tmp/jna1111111111.tmp')] });
  expect(mergeLoads(parts.toReversed())).toEqual(mergeLoads(parts));
  expect(mergeLoads([{ files: [library('/tmp/*.so')] }])).toEqual({ incomplete: true });
});

it.each([
  ['/bin/server /bin/convert', 'restart the workload'],
  ['FirstProgram /bin/server', 'upgrade all agents and then restart the workload'],
])('says how to record the libraries of a container that ran %s', (execs, remedy) => {
  const { warnings } = promoteChain({ execs: parseExecs(execs), running: [] }, false);
  expect(warnings).toEqual([expect.stringContaining(`. To record them, ${remedy}`)]);
});

it("shows a script's children below that script", () => {
  const execs = [
    { caller: 'FirstProgram', path: '/entry.sh' },
    { caller: '/bin/bash', path: '/bin/haproxy', script: '/entry.sh' },
    { caller: '/bin/haproxy', path: '/check.sh' },
    { caller: '/bin/bash', path: '/bin/grep', script: '/check.sh' },
  ];
  const [conditions] = proposeConditions(learnChain({ execs, running: ['/bin/haproxy'] }), undefined);
  const draw = (nodes: readonly ProgramNode[] = []): string =>
    nodes.map(({ executablePath, children }) => `${executablePath}(${draw(children)})`).join(' ');
  expect(draw(conditions?.tree.startUp)).toBe('/entry.sh(/bin/bash(/bin/haproxy()))');
  expect(draw(conditions?.tree.application)).toBe('/bin/haproxy(/check.sh(/bin/bash(/bin/grep())))');
});

it.each([
  ['pg_isready', 'Runtime /lib/pg_wrapper'],
  ['/usr/bin/true', 'Runtime /bin/busybox\nRuntime /bin/bash'],
])('does not stop at the probe %s, which is a link to a file of another name', (probe, execs) => {
  const chain = { ...CHAINS.tomcat, execs: [...CHAINS.tomcat.execs, ...parseExecs(execs)], probe: [probe] };
  const { denials, passes } = promoteChain(chain, true);
  expect(denials).toEqual([]);
  expect(passes({ executablePath: '/bin/bash', caller: 'Runtime', arguments: ['bash'] })).toBe(false);
});
