import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { PathPattern } from '../paths/path-pattern.ts';
import { decidePath } from '../policy/matcher.ts';
import { withExecutables } from '../resources/container-rules.ts';
import { workloadPolicyProposalObject } from '../resources/plain-object.ts';
import type { Settings } from '../resources/rule-settings.ts';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '../resources/workload-policy-proposal.ts';
import { CHAINS, learnChain, parseExecs, podSpecOf } from '../testing/learned-chains.ts';
import type { Chain, ChainExec } from '../testing/learned-chains.ts';
import { restrictProposal } from './promotion.ts';
import type { ProgramNode } from './program-tree.ts';
import { proposeConditions } from './proposed-conditions.ts';
import { rulesIn } from '../testing/rules-example.ts';

function propose(chain: Chain, proposal = learnChain(chain)) {
  const [container] = proposeConditions(proposal, podSpecOf(chain));
  if (container === undefined) throw new Error('the proposal has no container');
  const rulesByContainer = new Map([['app', withExecutables(undefined, container.executables ?? {})]]);
  const decide = ({ path, caller, command }: ChainExec): string => {
    const spec = { mode: 'protect', unlistedContainers: 'deny', rulesByContainer } as const;
    const decision = decidePath(rulesIn(spec), path as ExecutablePath, { caller, command });
    return decision.outcome === 'violation' ? decision.reason : decision.outcome;
  };
  /** The runtime passes the probe's command. */
  const denied = chain.execs.filter(
    (exec) => decide(exec.caller === 'Runtime' ? { ...exec, command: chain.probe } : exec) !== 'allowed',
  );
  return { ...container, decide, denied };
}

function withExecs(chain: Chain, lines: string): Chain {
  return { ...chain, execs: [...chain.execs, ...parseExecs(lines)] };
}

function edited(
  chain: Chain,
  edit: (allowed: readonly ExecutablePath[]) => Settings,
): WorkloadPolicyProposal {
  const proposal = learnChain(chain);
  const rules = proposal.spec.rulesByContainer.get('app');
  const changed = withExecutables(rules, edit(rules?.executables.allowed ?? []));
  return { ...proposal, spec: { rulesByContainer: new Map([['app', changed]]) } };
}

function draw(nodes: readonly ProgramNode[]): string {
  return nodes
    .map(({ executablePath, interpreter, children }) => {
      const name = `${executablePath.split('/').at(-1) ?? ''}${interpreter ? '#' : ''}`;
      return children.length === 0 ? name : `${name}(${draw(children)})`;
    })
    .join(' ');
}

const INJECTED = ['sh', '-c', 'id'];

describe('the conditions of real applications', () => {
  it.each([
    ['postgres', '/bin/dash', ['/pg/postgres'], []],
    ['valkey', '/bin/dash', ['/bin/valkey-server'], []],
    ['tomcat', '/bin/bash', ['/jdk/java'], []],
    ['busybox', '/bin/busybox', ['/bin/mosquitto'], []],
    ['npm', '/bin/dash', ['/bin/node'], ['keepsRunning']],
    [
      'rabbitmq',
      '/bin/dash',
      ['/erl/erl', '/erl/epmd', '/erl/beam.smp', '/erl/erl_child_setup', '/erl/inet_gethost'],
      ['inputShell', 'inputShell', 'inputShell', 'keepsRunning', 'unattributed'],
    ],
  ] as const)('%s runs as learned, and %s is closed', (name, shell, allowed, kinds) => {
    const { executables, findings, denied, decide } = propose(CHAINS[name]);
    expect(denied).toEqual([]);
    expect(executables).toMatchObject({ allowed, drift: 'Deny', libraries: 'Allow' });
    expect(findings.map(({ kind }) => kind)).toEqual(kinds);
    for (const caller of allowed) expect(decide({ caller, path: shell, command: INJECTED })).toBe('Caller');
    expect(decide({ caller: 'Runtime', path: shell, command: INJECTED })).toBe('Command');
    expect(decide({ caller: 'Runtime', path: allowed[0], command: ['x'] })).toBe('Command');
  });

  it('restricts interpreters that were never started, and lists only the texts of the application', () => {
    const { executables, tree } = propose(CHAINS.postgres);
    expect(executables?.allowedInScripts).toEqual(expect.arrayContaining(['/bin/env', '/bin/tini']));
    expect(executables?.allowedCommands).toEqual([{ command: ['sh', '-c', 'pg_isready -U postgres'] }]);
    expect(executables?.allowedShellCommands).toEqual(['locale -a']);
    expect(draw(tree.startUp)).toBe(
      'tini(entry.sh) env#(bash(id chown gosu(entry.sh) initdb(dash(postgres)) postgres pg_ctl(dash) psql))',
    );
    expect(draw(tree.probes)).toBe('dash(pg_isready)');
    expect(draw(tree.application)).toBe('postgres(dash(locale))');
  });

  it('leaves a shell with varying texts allowed, drops the texts, and names the program that needs it', () => {
    const { executables, findings, denied, decide } = propose(CHAINS.web);
    expect(denied).toEqual([]);
    expect(executables?.allowed).toEqual(['/app/server', '/bin/dash', '/bin/getent']);
    expect(findings).toEqual([
      { kind: 'openShell', path: '/bin/dash', neededBy: '/app/server', cause: 'varies' },
    ]);
    expect(JSON.stringify(learnChain(CHAINS.web).status)).not.toContain('example');
    expect(decide({ caller: '/bin/dash', path: '/bin/find' })).toBe('Caller');
    expect(decide({ caller: 'Runtime', path: '/bin/dash', command: INJECTED })).toBe('Command');
  });

  it('leaves a shell allowed whose text was not recorded', () => {
    const execs = CHAINS.npm.execs.map((exec) => ({ ...exec, command: undefined }));
    expect(propose({ ...CHAINS.npm, execs })).toMatchObject({
      denied: [],
      findings: [{ kind: 'openShell', neededBy: '/bin/node', cause: 'notRecorded' }],
    });
  });

  it('does not restrict the interpreter of an application that is a script', () => {
    const execs = parseExecs('FirstProgram /bin/gunicorn\n/bin/python3.11 /sbin/ldconfig');
    const { executables, denied } = propose({ execs, running: ['/bin/python3.11'] });
    expect(denied).toEqual([]);
    expect(executables).toMatchObject({ allowed: ['/sbin/ldconfig'], allowedInScripts: ['/bin/gunicorn'] });
  });

  it('takes every program for the application if none kept running', () => {
    const { executables, findings } = propose({ ...CHAINS.tomcat, running: [] });
    expect(executables?.allowedInScripts).toEqual(['/tomcat/catalina.sh', '/bin/env', '/bin/bash']);
    expect(findings).toEqual([{ kind: 'noApplication' }]);
  });
});

describe('what a person starts', () => {
  const SESSION = 'Runtime /bin/zsh\n> /bin/zsh /bin/cat\n> /bin/zsh /bin/bash secret';

  it('is left out, and named, if the container has no probe', () => {
    const chain = withExecs(CHAINS.tomcat, SESSION);
    const { executables, findings } = propose(chain);
    expect(executables).toEqual(propose(CHAINS.tomcat).executables);
    expect(findings).toEqual([{ kind: 'leftOut', paths: ['/bin/zsh', '/bin/cat'] }]);
    expect(JSON.stringify(learnChain(chain).status)).not.toContain('secret');
  });

  it('is named, and never a command, if a probe can have started it', () => {
    const chain = withExecs(CHAINS.valkey, 'Runtime /bin/dash secret\n> /bin/dash /bin/cat\nRuntime /bin/ps');
    const { executables, findings } = propose(chain);
    expect(executables?.allowedCommands).toEqual([{ command: CHAINS.valkey.probe }]);
    expect(findings).toEqual([
      { kind: 'leftOut', paths: ['/bin/ps'] },
      { kind: 'unattributed', paths: ['/bin/cat'] },
    ]);
  });

  it('does not take the interpreter from a probe that is a script', () => {
    const chain = withExecs(CHAINS.tomcat, 'Runtime /health.sh\n> /bin/bash /bin/curl\nRuntime /bin/bash');
    const { decide } = propose({ ...chain, probe: ['/health.sh'] });
    expect(decide({ caller: '/bin/bash', path: '/bin/curl' })).toBe('allowed');
  });

  it('is not confused with a probe that is a link to a file of another name', () => {
    const chain = { ...withExecs(CHAINS.tomcat, 'Runtime /lib/pg_wrapper'), probe: ['pg_isready'] };
    expect(propose(chain)).toMatchObject({ denied: [], findings: [{ kind: 'unattributed' }] });
  });
});

describe('a proposal that was edited', () => {
  it('runs a hook that never ran, whether its shell is restricted or not', () => {
    for (const base of [CHAINS.valkey, CHAINS.web]) {
      const chain = { ...base, hook: ['sh', '-c', 'sleep 5'] };
      const proposal = edited(chain, (allowed) => ({
        allowed: [...allowed, '/bin/sleep' as ExecutablePath],
      }));
      const { decide } = propose(chain, proposal);
      expect(decide({ caller: 'Runtime', path: '/bin/dash', command: chain.hook })).toBe('allowed');
      expect(decide({ caller: '/bin/dash', path: '/bin/sleep' })).toBe('allowed');
    }
  });

  it('keeps an added path allowed, and a removed one out', () => {
    const proposal = edited(CHAINS.tomcat, (allowed) => ({
      allowed: [...allowed.filter((path) => path !== '/bin/tty'), '/bin/jcmd' as ExecutablePath],
    }));
    const { decide, findings } = propose(CHAINS.tomcat, proposal);
    expect(decide({ caller: '/jdk/java', path: '/bin/jcmd' })).toBe('allowed');
    expect(decide({ caller: '/bin/bash', path: '/bin/tty' })).toBe('Unlisted');
    expect(findings).toEqual([{ kind: 'unknownCaller', paths: ['/bin/jcmd'] }]);
  });

  it('lets every file of a pattern start what one of them started', () => {
    const chain = withExecs(CHAINS.tomcat, '/bin/bash /opt/v1/setup\n/opt/v1/setup /bin/uname');
    const proposal = edited(chain, (allowed) => ({
      allowed: allowed.filter((path) => !path.startsWith('/opt')),
      allowedPatterns: ['/opt/*/setup' as PathPattern],
    }));
    expect(propose(chain, proposal).decide({ caller: '/opt/v2/setup', path: '/bin/uname' })).toBe('allowed');
  });

  it('lists the beginning of a probe that is too long', () => {
    const probe = ['sh', '-c', `valkey-cli ping | grep PONG # ${'x'.repeat(2_000)}`];
    expect(propose({ ...CHAINS.valkey, probe })).toMatchObject({
      denied: [],
      findings: [{ kind: 'longCommand', command: ['sh', '-c'] }],
    });
  });
});

describe('what stays open is named', () => {
  const notesOf = (chain: Chain): string => {
    const restriction = restrictProposal(learnChain(chain), podSpecOf(chain));
    return restriction.ok ? [...restriction.notes, ...restriction.conditionWarnings].join('\n') : '';
  };
  const execs = parseExecs('FirstProgram /bin/dash\n/bin/dash /bin/python3.13');
  const python: Chain = { execs, running: ['/bin/python3.13'] };

  it("the application's interpreter", () => {
    expect(notesOf(python)).toContain('/bin/python3.13 stays allowed: the application can run any code');
  });

  it('a listed text that reads a writable file, and that arguments are recorded', () => {
    const chain = withExecs(python, '/bin/python3.13 /bin/dash . /tmp/env.sh; report');
    expect(notesOf(chain)).toMatch(
      /record the arguments of each program[^]*env\.sh; report"\] reads a file that the container can write/,
    );
    expect(propose(chain).executables?.violationArguments).toBe('Record');
    expect(propose(python).executables?.violationArguments).toBeUndefined();
  });
});

describe('restrictProposal', () => {
  const problemsOf = (proposal: WorkloadPolicyProposal, podSpec: unknown): string => {
    const restriction = restrictProposal(proposal, podSpec);
    return restriction.ok ? '' : restriction.problems.join();
  };

  it('refuses what an earlier version learned, a container without a start, and probes without a pod spec', () => {
    const { status, ...proposal } = learnChain(CHAINS.valkey);
    const observations = (status?.observations ?? []).map((observation) => {
      const { callers: _callers, ...others } = observation;
      return others;
    });
    const earlier = { ...proposal, status: { conditions: [], mergedFrom: [], observations } };
    const late = learnChain({ ...CHAINS.valkey, execs: CHAINS.valkey.execs.slice(1) });
    expect(problemsOf(earlier, podSpecOf(CHAINS.valkey))).toContain(
      'an earlier version of the agent learned /entry.sh',
    );
    expect(problemsOf(late, podSpecOf(CHAINS.valkey))).toContain('learning did not see this container start');
    expect(problemsOf(learnChain(CHAINS.valkey), undefined)).toContain(
      "the workload's pod spec is not available",
    );
    expect(problemsOf(learnChain(CHAINS.valkey), { containers: [{ name: 'b' }] })).toContain(
      'this container is not restricted',
    );
    expect(problemsOf(learnChain(CHAINS.tomcat), undefined)).toBe('');
  });

  it('says whether the conditions leave something open', () => {
    const restrict = (chain: typeof CHAINS.web) => restrictProposal(learnChain(chain), podSpecOf(chain));
    expect(restrict(CHAINS.valkey)).toMatchObject({ ok: true, conditionWarnings: [] });
    expect(restrict(CHAINS.rabbitmq)).toHaveProperty('conditionWarnings.0');
  });

  const program = fc.constantFrom(
    ...'/bin/dash /bin/bash /bin/busybox /bin/env /bin/tini /bin/node /app /bin/id /a.sh /st*r'.split(' '),
    `/${'long'.repeat(70)}`,
  );
  const text = fc.option(fc.constantFrom('id', 'id -u', 'node a.js', 'exec sh -s x'), { nil: undefined });
  const toExec = ([caller, path, script]: [string, string, string | undefined]): ChainExec => ({
    caller,
    path,
    command: script === undefined ? undefined : ['sh', '-c', script],
  });
  const execs = fc.array(fc.tuple(program, program, text).map(toExec), { maxLength: 14 });
  const chains = fc
    .tuple(program, execs, execs, fc.array(program, { maxLength: 3 }))
    .map(([first, own, ofProbe, running]) => ({
      execs: [
        { caller: 'FirstProgram', path: first },
        ...own,
        { caller: 'Runtime', path: '/health.sh', outside: true },
        ...ofProbe.map((exec) => ({ ...exec, outside: true })),
      ],
      running: running.filter((path) => path.length < 240),
      probe: ['/health.sh'],
    }));

  it('lets every learned exec pass, is valid, shows every program, and changes nothing the second time', async () => {
    const pathsOf = (nodes: readonly ProgramNode[]): string[] =>
      nodes.flatMap(({ executablePath, children }) => [executablePath, ...pathsOf(children)]);
    await fc.assert(
      fc.property(chains, (chain) => {
        const { denied, tree, executables } = propose(chain);
        expect(denied).toEqual([]);
        const shown = pathsOf([...tree.startUp, ...tree.probes, ...tree.application]);
        expect(shown).toEqual(expect.arrayContaining([...(executables?.allowedInScripts ?? [])]));
        const restriction = restrictProposal(learnChain(chain), podSpecOf(chain));
        if (!restriction.ok) throw new Error(restriction.problems.join());
        const stored = workloadPolicyProposalObject(restriction.proposal);
        expect(parseWorkloadPolicyProposal(stored).ok).toBe(true);
        const again = restrictProposal(restriction.proposal, podSpecOf(chain));
        expect(again.ok && workloadPolicyProposalObject(again.proposal)).toEqual(stored);
      }),
      { numRuns: 300 },
    );
  });
});
