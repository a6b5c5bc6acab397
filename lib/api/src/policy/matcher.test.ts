import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutableKind } from '../paths/executable-path.ts';
import { decide, type ExecAttempt, type MatcherStep } from './matcher.ts';
import { FILE_STATES, FILE_USES } from '../resources/file-state.ts';
import { SETTINGS } from '../resources/rule-settings.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import { rulesIn } from '../testing/rules-example.ts';
import type { EffectiveRules } from './effective-rules.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

function policyOf(spec: Record<string, unknown>, container = 'app'): EffectiveRules {
  const parsed = parseWorkloadPolicy({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', ...spec },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return rulesIn(parsed.value.spec, container);
}

const rules = (allowed: string[], more = {}) => ({
  rulesByContainer: { app: { executables: { allowed, ...more } } },
});
const attempt = (path: string, more: Partial<ExecAttempt> = {}): ExecAttempt => ({
  path: bytes(path),
  kind: 'file',
  mountNamespace: 'own',
  ...more,
});
const violation = (reason: string, action = 'protect') => ({ outcome: 'violation', action, reason });

describe('decide', () => {
  const policy = policyOf(rules(['/usr/bin/ls', String.raw`/opt/\xff`, '/opt/é']));

  it.each([
    ['/usr/bin/ls', { outcome: 'allowed' }],
    ['/opt/é', { outcome: 'allowed' }],
    ['/usr/bin/lsx', violation('Unlisted')],
    ['/usr/bin/l', violation('Unlisted')],
    ['/usr/bin/LS', violation('Unlisted')],
    ['/usr/bin/ls/', violation('Unlisted')],
    ['/usr/bin//ls', violation('Unlisted')],
    ['/opt/e\u0301', violation('Unlisted')],
    ['/usr/bin/ls (deleted)', violation('Unlisted')],
    ['/usr/bin/ls\0', violation('Unlisted')],
    [`/${'a'.repeat(4095)}`, violation('TooLong')],
    ['', violation('Unresolved')],
    ['usr/bin/ls', violation('Unresolved')],
  ])('decides %j', (path, decision) => {
    expect(decide(policy, attempt(path))).toEqual(decision);
  });

  it('compares bytes that are not UTF-8', () => {
    const path = (byte: number) => Uint8Array.from([...bytes('/opt/'), byte]);
    expect(decide(policy, attempt('', { path: path(0xff) }))).toEqual({ outcome: 'allowed' });
    expect(decide(policy, attempt('', { path: path(0xfe) }))).toEqual(violation('Unlisted'));
  });

  it.each<[ExecutableKind, string]>([
    ['deleted', 'Unlinked'],
    ['memfd', 'Memfd'],
    ['foreignMount', 'ForeignMount'],
  ])('never allows a %s, whatever path it shows', (kind, reason) => {
    expect(decide(policy, attempt('/usr/bin/ls', { kind }))).toEqual(violation(reason));
  });

  it('denies another mount namespace, unless the rules leave those unchecked', () => {
    const elsewhere = attempt('/usr/bin/ls', { mountNamespace: 'other' });
    expect(decide(policy, elsewhere)).toEqual(violation('OtherMountNamespace'));
    const unchecked = policyOf(rules(['/usr/bin/ls'], { otherMountNamespaces: 'unchecked' }));
    expect(decide(unchecked, elsewhere)).toEqual({ outcome: 'unchecked' });
    expect(decide(unchecked, attempt('/bin/sh'))).toEqual(violation('Unlisted'));
  });

  it('monitors what it would deny', () => {
    const monitored = policyOf({ ...rules([]), mode: 'monitor' });
    expect(decide(monitored, attempt('/bin/sh'))).toEqual(violation('Unlisted', 'monitor'));
  });

  it.each([{}, { executables: {} }, { executables: { allowed: [] } }])('allows nothing to %j', (empty) => {
    expect(decide(policyOf({ rulesByContainer: { app: empty } }), attempt('/bin/sh'))).toEqual(
      violation('Unlisted'),
    );
  });

  it.each(['other', 'constructor', '__proto__', ''])(
    'allows or denies the unlisted container %j as configured',
    (container) => {
      expect(decide(policyOf(rules(['/a']), container), attempt('/bin/sh'))).toEqual({
        outcome: 'unrestricted',
      });
      const strict = { ...rules(['/bin/sh']), unlistedContainers: 'deny' };
      expect(decide(policyOf(strict, container), attempt('/bin/sh'))).toEqual(violation('UnlistedContainer'));
      expect(decide(policyOf(strict), attempt('/bin/sh'))).toEqual({ outcome: 'allowed' });
      const elsewhere = attempt('/bin/sh', { mountNamespace: 'other' });
      expect(decide(policyOf(strict, container), elsewhere)).toEqual(violation('OtherMountNamespace'));
    },
  );

  it('allows a file of a volume under every date, where the kernel left the date out', () => {
    const volume = policyOf(rules(['/health/..2026_03_01_08_00_00.1111111111/ping.sh']));
    const allowed = { outcome: 'allowed' };
    expect(decide(volume, attempt('/health/ping.sh', { shortened: true }))).toEqual(allowed);
    expect(decide(volume, attempt('/health/ping.sh'))).toEqual(violation('Unlisted'));
    expect(decide(volume, attempt('/health/..2026_03_01_08_00_00.1111111111/ping.sh'))).toEqual(allowed);
    const later = '/health/..2026_03_02_08_00_00.2222222222/ping.sh';
    expect(decide(volume, attempt(later))).toEqual(violation('Unlisted'));
    expect(decide(policyOf(rules(['/health/ping.sh'])), attempt(later))).toEqual(violation('Unlisted'));
  });

  it('applies the shorter path limit of old kernels', () => {
    const path = `/${'a'.repeat(508)}`;
    expect(decide(policyOf(rules([path])), attempt(path))).toEqual({ outcome: 'allowed' });
    expect(decide(policyOf(rules([path])), attempt(path), 508)).toEqual(violation('TooLong'));
  });

  it.each<[string, Partial<ExecAttempt>, string]>([
    ['/usr/bin/dpkg', {}, 'Denied'],
    ['/usr/bin/apt-get', {}, 'Denied'],
    ['/usr/bin/dpkg', { loadedAs: 'Interpreter' }, 'Denied'],
    ['/usr/bin/dpkg', { kind: 'deleted' }, 'Denied'],
    ['/usr/bin/dpkg', { mountNamespace: 'other' }, 'Denied'],
    ['/usr/bin/dpkg', { kind: 'foreignMount', foreignRoot: true }, 'Denied'],
    ['/usr/bin/dpkg', { loadedAs: 'Library' }, 'allowed'],
    ['/usr/bin/dpkg', { loadedAs: 'Script' }, 'allowed'],
    ['/usr/bin/dpkg', { kind: 'memfd' }, 'Memfd'],
    ['/usr/bin/ls', {}, 'allowed'],
    ['/dpkg', { kind: 'foreignMount', fileState: 'Image' }, 'ForeignMount'],
    ['/dpkg', { kind: 'foreignMount', fileState: 'Image', loadedAs: 'Interpreter' }, 'ForeignMount'],
    ['/usr/bin/ls', { mountNamespace: 'other' }, 'unchecked'],
    ['', { fileState: 'Image' }, 'Unresolved'],
    ['', { mountNamespace: 'other' }, 'OtherMountNamespace'],
    [`/${'a'.repeat(4095)}`, { loadedAs: 'Interpreter' }, 'TooLong'],
  ])('tests denied before everything else: %#', (path, facts, expected) => {
    const open = { imageFiles: 'All', foreignRoot: 'Allow', otherMountNamespaces: 'unchecked' };
    const spec = policyOf(rules(['/usr/bin/dpkg'], { ...open, denied: ['/usr/bin/apt*', '/usr/bin/dpkg'] }));
    const decision = decide(spec, attempt(path, facts));
    expect(decision.outcome === 'violation' ? decision.reason : decision.outcome).toBe(expected);
  });

  it('treats a file on a read-only volume like one of the image, under readOnlyVolumes: Allow', () => {
    for (const imageFiles of ['All', 'Listed'])
      for (const loadedAs of FILE_USES) {
        const answer = (readOnlyVolumes: string, facts: Partial<ExecAttempt>) =>
          decide(
            policyOf(rules([], { drift: 'Deny', imageFiles, readOnlyVolumes })),
            attempt('/a', { loadedAs, ...facts }),
          );
        const readOnly = { fileState: 'Volume', readOnlyVolume: true } as const;
        expect(answer('Allow', readOnly)).toEqual(answer('Deny', { fileState: 'Image' }));
        expect(answer('Deny', readOnly)).toEqual(answer('Allow', { fileState: 'Volume' }));
      }
  });

  it('treats only a file that an init container left like one of the image, under initFiles: Allow', () => {
    for (const imageFiles of ['All', 'Listed'])
      for (const loadedAs of FILE_USES) {
        const answer = (initFiles: string, facts: Partial<ExecAttempt>) =>
          decide(
            policyOf(rules([], { drift: 'Deny', imageFiles, initFiles })),
            attempt('/a', { loadedAs, fileState: 'Volume', ...facts }),
          );
        expect(answer('Allow', { initFile: 'Left' })).toEqual(answer('Deny', { fileState: 'Image' }));
        expect(answer('Deny', { initFile: 'Left' })).toEqual(answer('Deny', {}));
        expect(answer('Allow', { initFile: 'Changed' })).toEqual(answer('Deny', {}));
        expect(answer('Allow', { initFile: 'Unknown' })).toEqual(answer('Deny', {}));
      }
  });

  it.each<[object, Partial<ExecAttempt>, string]>([
    [{}, { loadedAs: 'Library', sharedMapping: true }, 'allowed'],
    [{}, { loadedAs: 'Library' }, 'violation'],
    [{}, { sharedMapping: true }, 'violation'],
    [{ memoryFiles: 'Deny' }, { loadedAs: 'Library', sharedMapping: true }, 'violation'],
    [{ memoryFiles: 'Allow' }, { loadedAs: 'Library' }, 'allowed'],
  ])(
    'passes a shared mapping of a memory file where memoryFiles is absent: %j, %j',
    (settings, facts, outcome) => {
      const policy = policyOf(rules([], { drift: 'Deny', imageFiles: 'All', ...settings }));
      expect(decide(policy, attempt('doublemapper', { kind: 'memfd', ...facts })).outcome).toBe(outcome);
    },
  );

  it('consults every setting of the table', () => {
    const strict = policyOf(rules([], { drift: 'Deny', denied: ['/b'], unlistedCommands: 'Deny' }));
    const places: Partial<ExecAttempt>[] = [
      {},
      { caller: 'Runtime' },
      { kind: 'memfd' },
      { mountNamespace: 'other' },
      { foreignRoot: true },
      { readOnlyVolume: true },
      { initFile: 'Left' },
    ];
    const steps: MatcherStep[] = [];
    for (const place of places)
      for (const fileState of FILE_STATES)
        for (const loadedAs of FILE_USES)
          decide(strict, attempt('/a', { ...place, fileState, loadedAs }), undefined, steps);
    const withoutShells = rules([], { shells: 'Deny', allowedShellCommands: ['date'] });
    decide(policyOf(withoutShells), attempt('/bin/sh'), undefined, steps);
    const deciding = Object.entries(SETTINGS).filter(([, { effect }]) => effect !== 'reports');
    expect([...new Set(steps.map(({ setting }) => setting))].sort()).toEqual(
      deciding.map(([name]) => name).sort(),
    );
  });

  it('allows exactly the paths of the list', async () => {
    const path = fc.stringMatching(/^\/[ab]{1,3}$/);
    await fc.assert(
      fc.property(fc.uniqueArray(path, { maxLength: 5 }), path, (list, tried) => {
        const outcome = list.includes(tried) ? 'allowed' : 'violation';
        expect(decide(policyOf(rules(list)), attempt(tried)).outcome).toBe(outcome);
      }),
    );
  });
});
