import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { generatedPattern } from '../paths/generated-name.ts';
import { FILE_STATES, FILE_USES } from '../resources/file-state.ts';
import { SWITCHES } from '../resources/rule-settings.ts';
import { VIOLATION_REASONS } from '../resources/violation.ts';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { asViolation, decideRecorded, type RecordedExec } from '../policy/recorded-exec.ts';
import { findHint, describeRemedy, findRemedy } from './remedy.ts';
import { allowEntries, writtenRules } from '../policy/changes/rule-changes.ts';
import { describeEventCause } from './event-cause.ts';

const UUID = '123e4567-e89b-12d3-a456-426614174000';
const specOf = (executables: object) =>
  policyWith({ extendsDefault: true }, { defaultRules: { executables } }).spec;
const IMAGE_ONLY = specOf({ drift: 'Deny', imageFiles: 'All' });

describe('generatedPattern', () => {
  it.each([
    ['/tmp/_MEI00000001vDWYU2/lib-dynload/_ssl.cpython-311-x86_64-linux-gnu.so', '/tmp/_MEI*/**'],
    ['/data/_MEIabcdef/libz.so.1', '/data/_MEI*/**'],
    ['/root/.cache/JNA/temp/jna8042173596168780042.tmp', '/root/.cache/JNA/temp/jna*.tmp'],
    ['/tmp/jna-3506402/jna8042173596168780042.tmp', '/tmp/jna-*/jna*.tmp'],
    [
      '/tmp/libnetty_transport_native_epoll_x86_645122100664082345429.so',
      '/tmp/libnetty_transport_native_epoll_x86_*.so',
    ],
    [`/tmp/snappy-1.1.10-${UUID}-libsnappyjava.so`, '/tmp/snappy-1.1.10-*-libsnappyjava.so'],
    [`/work/${UUID}/lib.so`, '/work/*/lib.so'],
    ['/tmp/tmp.Ab3dE9xQ2z', '/tmp/tmp.*'],
    ['/tmp/tmpk3j_9x2a.so', '/tmp/tmp*.so'],
    ['/tmp/ffiabcxyz', '/tmp/ffi*'],
    ['/var/tmp/plugin-x7Kq2P.so', '/var/tmp/plugin-*.so'],
    ['/dev/shm/runnerQ8zk1B', '/dev/shm/run*'],
    ['/tmp/libSomeThing.so', undefined],
    ['/tmp/libEGL.so.1', undefined],
    ['/tmp/xmrig', undefined],
    ['/opt/jdk-21.0.2+13/bin/java', undefined],
    ['/nix/store/0c5kqyxw1a2b3c4d-glibc/lib/libc.so', undefined],
    ['/usr/bin/12345678901234', undefined],
    ['/tmp/*12345678901234', undefined],
  ])('%s: %s', (path, pattern) => {
    expect(generatedPattern(path as ExecutablePath, { isCreated: false, hasSiblings: true })).toBe(pattern);
  });
});

describe('findRemedy', () => {
  const library = { loadedAs: 'Library', fileState: 'Created', reason: 'Changed' } as const;

  it.each<[string, Partial<RecordedExec>, object | string]>([
    ['/tools/run', { fileState: 'Volume' }, { allowed: ['/tools/run'] }],
    [`/work/${UUID}/run`, { fileState: 'Volume' }, { allowedPatterns: ['/work/*/run'] }],
    [
      '/workspace/run.hDGJpo/ci/build.sh',
      { fileState: 'Volume' },
      { allowedPatterns: ['/workspace/run.*/ci/build.sh'] },
    ],
    [
      `/git/.worktrees/${'3f9a'.repeat(10)}/job`,
      { fileState: 'Volume' },
      { allowedPatterns: ['/git/.worktrees/*/job'] },
    ],
    ['/builds/48213/run', { fileState: 'Volume' }, { allowedPatterns: ['/builds/*/run'] }],
    ['/builds/48213/run', { fileState: 'Volume' }, 'is on a volume that the container can write to'],
    ['/builds/48213/run', { fileState: 'Volume', readOnlyVolume: true }, { allowed: ['/builds/48213/run'] }],
    ['/builds/48213/run', {}, { allowed: ['/builds/48213/run'] }],
    ['/tmp/a.so (deleted)', { ...library, reason: 'Unlinked' }, { allowedLibraries: ['/tmp/a.so'] }],
    ['/memfd:vmem', { ...library, fileState: 'Volume', reason: 'Memfd' }, { memoryFiles: 'Allow' }],
    [`/${'x'.repeat(240)}.so`, library, { libraries: 'Allow' }],
    [`/${'x'.repeat(240)}.so`, { ...library, initFile: 'Left', fileState: 'Volume' }, { initFiles: 'Allow' }],
    ['/plugins/aws', { fileState: 'Volume', initFile: 'Left' }, { initFiles: 'Allow' }],
    [
      '/plugins/aws',
      { fileState: 'Volume', initFile: 'Changed' },
      'initFiles does not cover this file, because it was written',
    ],
    ['/plugins/aws', { fileState: 'Volume', initFile: 'Unknown' }, 'Replace the pod, which helps'],
    ['/bin/ip', { reason: 'ForeignMount', foreignRoot: true }, { foreignRoot: 'Allow' }],
    ['/app/run', { reason: 'Changed' }, { allowed: ['/app/run'], allowedDrift: ['/app/run'] }],
    ['/memfd:x', { reason: 'Memfd' }, 'no rule can allow it'],
    ['/app/a.py', { ...library, loadedAs: 'Script' }, 'never denied'],
  ])('%s, %j', (executablePath, facts, expected) => {
    const exec = { containerName: 'app', executablePath, ...facts };
    if (typeof expected === 'string') expect(describeEventCause(exec)).toContain(expected);
    else expect(findRemedy(rulesIn(IMAGE_ONLY), exec, [])).toEqual({ kind: 'change', settings: expected });
  });

  it.each([
    ['/work/run.abcdef/build.sh', '/work/run.ghijkl/build.sh', '/work/run.*/build.sh'],
    ['/work/main/build.sh', '/work/fix/build.sh', '/work/*/build.sh'],
    ['/work/job.abcdef', '/work/job.ghijkl', '/work/job.*'],
    ['/work/bin/build', '/work/bin/miner', undefined],
    ['/work/main/build.sh', '/work/fix/test.sh', undefined],
    ['/one/build.sh', '/two/build.sh', undefined],
  ])('with %s listed, gives %s on a volume the pattern %s', (listed, executablePath, pattern) => {
    const spec = specOf({ drift: 'Deny', allowed: [listed] });
    const settings = pattern === undefined ? { allowed: [executablePath] } : { allowedPatterns: [pattern] };
    expect(
      findRemedy(rulesIn(spec), { containerName: 'app', executablePath, fileState: 'Volume' }, []),
    ).toEqual({
      kind: 'change',
      settings,
    });
  });

  const onVolume = (executablePath: string, more: object = {}) =>
    ({ containerName: 'app', workloadName: 'web', executablePath, fileState: 'Volume', ...more }) as const;
  const patternFor = (path: string, others: readonly RecordedExec[], spec = IMAGE_ONLY) => {
    const remedy = findRemedy(rulesIn(spec), onVolume(path), [onVolume(path), ...others]);
    return remedy.kind === 'change' ? remedy.settings.allowedPatterns?.join() : remedy.kind;
  };

  it.each<[readonly string[], string | undefined]>([
    [['/data/acme/bin/export', '/data/Müller & Co/bin/export'], '/data/*/bin/export'],
    [['/data/acme/a/run', '/data/acme/b/run', '/data/globex/c/run'], '/data/*/*/run'],
    [['/data/site-a.example/cron', '/data/site-b.example/cron'], '/data/site-*.example/cron'],
    [['/builds/48213/main/run', '/builds/48214/fix/run'], '/builds/*/*/run'],
    [['/data/_MEIabcdef/run', '/data/_MEIghijkl/run'], '/data/_MEI*/run'],
    [['/data/git/repositories/ann/shop.git/hooks/update'], '/data/git/repositories/*/*.git/hooks/update'],
    [['/data/git/ann/a-20261229.wiki.git/hooks/update.d/gitea'], '/data/git/*/*.git/hooks/update.d/gitea'],
    [['/git/shop.git/hooks/update'], '/git/*.git/hooks/update'],
    [['/work/shop/.git/hooks/pre-commit'], undefined],
    [['/data/a/run', '/data/b/other'], undefined],
    [['/data/a/run', '/data/b/c/run'], undefined],
    [['/data/a/run', '/other/a/run'], undefined],
    [['/data/a/b/c/run', '/data/d/e/f/run'], undefined],
    [['/data/a/run', '/data/*/run'], undefined],
    [['/data/job.abc', '/data/job.def'], undefined],
  ])('gives each of the programs %j on a volume the pattern %s', (paths, pattern) => {
    const violations = paths.map((path) => onVolume(path));
    expect(paths.map((path) => patternFor(path, violations))).toEqual(paths.map(() => pattern));
  });

  it.each([
    { containerName: 'other' },
    { workloadName: 'other' },
    { fileState: 'Created' },
    { readOnlyVolume: true },
    { loadedAs: 'Library' },
    { loadedAs: 'Script' },
  ])('takes no violation with %j for a sign that a directory varies', (facts) => {
    expect(patternFor('/data/a/run', [onVolume('/data/b/run', facts)])).toBeUndefined();
  });

  it('widens a listed pattern when a second directory varies', () => {
    const spec = specOf({ drift: 'Deny', allowedPatterns: ['/data/acme/*.app/run'] });
    expect(patternFor('/data/globex/shop.app/run', [], spec)).toBe('/data/*/*.app/run');
  });

  it('names the cost of a pattern for directories', () => {
    expect(describeRemedy(onVolume('/data/a/run'), rulesIn(IMAGE_ONLY), [onVolume('/data/b/run')])).toBe(
      'the directory of the file varies; if that is intended, add allowedPatterns: /data/*/run, with the risk that any file that ' +
        'matches /data/*/run may run and /data/*/run is on a volume that the container can write to',
    );
  });

  it('lets the matcher allow the exec, also under the next generated name', async () => {
    const switches = Object.entries(SWITCHES).map(
      ([name, { off, on }]) => [name, fc.constantFrom(off, on)] as const,
    );
    const rules = fc.record(
      { ...Object.fromEntries(switches), denied: fc.constant(['/opt/d*']) },
      { requiredKeys: [] },
    );
    const facts = fc.record(
      {
        reason: fc.constantFrom(...VIOLATION_REASONS),
        fileState: fc.constantFrom(...FILE_STATES),
        loadedAs: fc.constantFrom(...FILE_USES),
        foreignRoot: fc.boolean(),
        readOnlyVolume: fc.boolean(),
      },
      { requiredKeys: [] },
    );
    const template = fc.constantFrom(
      '/bin/a',
      '/opt/d',
      '/tmp/x#.so',
      '/tmp/_MEI#/a/b',
      '/v/lib#.so (deleted)',
    );
    const number = fc.bigInt({ min: 10n ** 12n, max: 10n ** 19n }).map(String);
    let changes = 0;
    await fc.assert(
      fc.property(rules, facts, template, number, number, (executables, known, path, first, next) => {
        const spec = specOf(executables);
        const exec = { containerName: 'app', executablePath: path.replace('#', first), ...known };
        const remedy = findRemedy(rulesIn(spec), exec, []);
        if (remedy.kind !== 'change') return;
        changes++;
        const changed = allowEntries(writtenRules(spec), 'app', { settings: remedy.settings });
        const after = { ...spec, rulesByContainer: changed.ok ? changed.rules : new Map() };
        const executablePath = known.fileState === 'Image' ? exec.executablePath : path.replace('#', next);
        expect(decideRecorded(rulesIn(after), asViolation({ ...exec, executablePath })).outcome).not.toBe(
          'violation',
        );
      }),
      { numRuns: 1_000 },
    );
    expect(changes).toBeGreaterThan(100);
  });
});

it.each([
  ['/tmp/_MEI000000013isfQ5/libz.so.1', 'Created', '--onedir'],
  ['/root/.cache/JNA/temp/jna12723418048459900993.tmp', 'Created', 'jna.boot.library.path'],
  ['/tmp/libnetty_transport_native_epoll_x86_6413026180029846939663.so', 'Created', 'java.library.path'],
  ['/memfd:vmem', 'Volume', '+JMsingle true'],
  ['/app/server', 'Modified', 'when you build the image'],
] as const)('knows how to change the application that loads %s', (executablePath, fileState, advice) => {
  expect(findHint({ containerName: 'app', executablePath, fileState })).toContain(advice);
});

it('advises removing a written memoryFiles: Deny for a shared mapping, and names what libraries: Allow opens', () => {
  const load = { containerName: 'app', loadedAs: 'Library', fileState: 'Volume' } as const;
  const shared = { ...load, executablePath: '/memfd:jit', reason: 'Memfd', sharedMapping: true } as const;
  expect(describeRemedy(shared, rulesIn(specOf({ drift: 'Deny', memoryFiles: 'Deny' })), [])).toMatch(
    /remove memoryFiles: Deny from the policy.*otherwise, add memoryFiles: Allow/,
  );
  const long = { ...load, executablePath: `/${'x'.repeat(240)}.so`, fileState: 'Created' } as const;
  expect(describeRemedy(long, rulesIn(IMAGE_ONLY), [])).toContain(SWITCHES.memoryFiles.opens);
});

it('names no change for a dropped library in an Event', () => {
  const exec = {
    containerName: 'app',
    executablePath: '/data/a.so',
    loadedAs: 'Library',
    fileState: 'Volume',
  } as const;
  expect(describeEventCause(exec)).toBe('the file is a library that is not from the image');
});
