import { describe, expect, it } from 'vitest';
import { type Chain, learnChain, parseExecs, podSpecOf } from '../testing/learned-chains.ts';
import { mergeShellStarts, toShellStarts } from './observed-shell-starts.ts';
import { restrictProposal } from './promotion.ts';
import { proposeConditions } from './proposed-conditions.ts';
import { replayProposal } from './replay.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { toProtectingRules } from '../policy/effective-rules.ts';
import { decidePath } from '../policy/matcher.ts';
import { shellAccessOf } from '../policy/shell-access.ts';
import { withExecutables } from '../resources/container-rules.ts';

const PINGS = ['a', 'bb', 'c1', 'www.d'].map((host) => `ping -c1 ${host}.example`);
const NEXT_DAY = '2026-02-01T12:00:00Z';

function chainOf(texts: readonly string[], late: readonly string[] = []): Chain {
  const shells = (some: readonly string[]) => some.flatMap((text) => parseExecs(`/app /bin/dash ${text}`));
  const execs = [
    ...parseExecs('FirstProgram /app\n/bin/dash /bin/ping'),
    ...shells(texts),
    ...shells(late).map((exec) => ({ ...exec, time: NEXT_DAY })),
  ];
  return { execs, running: ['/app'], countsShells: true };
}

function propose(chain: Chain) {
  const proposal = learnChain(chain);
  const [container] = proposeConditions(proposal, podSpecOf(chain));
  if (container === undefined) throw new Error('the proposal has no container');
  const { executables, findings } = container;
  const rulesByContainer = new Map([['app', withExecutables(undefined, executables ?? {})]]);
  const policy = { mode: 'protect', unlistedContainers: 'deny', rulesByContainer } as const;
  return {
    executables,
    findings,
    denials: replayProposal(proposal, policy, podSpecOf(chain)).denials,
  };
}

describe('learned conditions', () => {
  it('list a constant text as an entry, and keep the shell from the application', () => {
    const { executables, findings, denials } = propose(chainOf(['locale -a']));
    expect(executables).toMatchObject({ allowed: ['/app'], allowedShellCommands: ['locale -a'] });
    expect([executables?.allowedCommands, findings, denials]).toEqual([undefined, [], []]);
  });

  it('warn of a placeholder whose value reaches an unknown program', () => {
    const chain = chainOf(['wal-g wal-push 1', 'wal-g wal-push 2']);
    const restriction = restrictProposal(learnChain(chain), podSpecOf(chain));
    expect(restriction.ok && restriction.conditionWarnings).toEqual([
      expect.stringContaining(
        'in the shell command `wal-g wal-push {}{}`, the value of a placeholder is passed to "wal-g"',
      ),
    ]);
  });

  it('list a varying text with a placeholder and a late task, and leave out an injection', () => {
    expect(propose(chainOf([...PINGS, 'ping -c1 a;id'], ['logrotate -v']))).toMatchObject({
      executables: { allowed: ['/app'], allowedShellCommands: ['ping -c1 {}{}?', 'logrotate -v'] },
      findings: [{ kind: 'leftOutText', text: 'ping -c1 a;id' }],
      denials: [],
    });
  });

  it.each([
    ['a long injection', [`ping -c1 a; echo ${'x'.repeat(600)}`]],
    ['a scanner', Array.from({ length: 48 }, (_, index) => `ping -c1 a; probe${index}`)],
  ])('keep the shell closed and the entry listed after %s, and name what was not kept', (_, attacks) => {
    const { executables, findings } = propose(chainOf(attacks, PINGS));
    expect(executables).toMatchObject({ allowed: ['/app'], allowedShellCommands: ['ping -c1 {}{}?'] });
    expect(findings.at(-1)).toMatchObject({ kind: 'textsNotKept', caller: '/app' });
  });

  it('store no text that no entry can list, and name it as denied', () => {
    const { executables, findings, denials } = propose(
      chainOf(['1', '2'].map((each) => `perl -e 'print ${each}'`)),
    );
    expect(JSON.stringify(executables)).not.toContain('print');
    expect(executables?.allowed).toEqual(['/app']);
    expect(findings).toMatchObject([{ kind: 'unlistableText' }]);
    expect(denials).toEqual(['container app: /bin/dash, started by /app (Caller)']);
  });

  it('give no shell to the program that receives a value, and leave it to a program of start-up', () => {
    const execs = parseExecs(`
      FirstProgram /bin/dash
      /bin/dash /bin/initdb
      /bin/initdb /bin/dash locale -a
      /bin/dash /app
      /app /bin/dash perl /opt/report.pl a
      /app /bin/dash perl /opt/report.pl b
      /bin/dash /bin/perl`);
    const { executables = { allowed: [], otherMountNamespaces: 'deny' }, denials } = propose({
      execs,
      running: ['/app'],
      countsShells: true,
    });
    const rules = toProtectingRules(executables);
    const startsShell = (caller: string) =>
      decidePath(rules, '/bin/dash' as ExecutablePath, { caller, command: ['sh', '-c', 'x; id'] }).outcome ===
      'allowed';
    expect(['/app', '/bin/perl', '/bin/initdb'].filter(startsShell)).toEqual(['/bin/initdb']);
    expect(executables.allowed).toEqual(['/app']);
    expect([denials, shellAccessOf([rules])]).toEqual([[], 'limited']);
  });
});

describe('the sample of texts', () => {
  const startsOf = (texts: readonly string[]) =>
    texts.flatMap((text, second) =>
      toShellStarts(
        '/bin/dash',
        { caller: '/app', commands: [['sh', '-c', text]] },
        new Date(second * 1_000).toISOString(),
      ),
    );

  it('keeps the texts that no kept one covers, and does not count a repeated report', () => {
    const starts = startsOf([
      ...Array.from({ length: 30 }, (_, index) => `gzip /data/${99 - index}`),
      'gzip /logs/a',
      'id',
      'id',
    ]);
    const merged = mergeShellStarts(starts);
    expect(merged.map(({ command, count }) => `${command?.[2]} ${count}`)).toEqual([
      ...[99, 98, 97, 96, 95, 94].map((number) => `gzip /data/${number} 1`),
      'gzip /logs/a 1',
      'id 2',
    ]);
    expect(mergeShellStarts([...starts.toReversed(), ...merged])).toEqual(merged);
  });

  it('counts the texts beyond its size as starts without a text', () => {
    const merged = mergeShellStarts(startsOf(Array.from({ length: 200 }, (_, index) => `job${index}`)));
    expect(merged[0]).not.toHaveProperty('command');
    expect(merged.reduce((sum, { count }) => sum + count, 0)).toBe(200);
    expect(JSON.stringify(merged).length).toBeLessThan(6_000);
  });

  it.each([{ caller: '/bin/bash' }, { caller: 'FirstProgram' }, { caller: '/app', outside: true }])(
    'has nothing of %j',
    (call) => {
      expect(toShellStarts('/bin/dash', call, NEXT_DAY)).toEqual([]);
    },
  );
});
