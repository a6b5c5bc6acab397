import { toObservedCaller } from '../learning/callers.ts';
import { createEmptyProposal, learn, type LearnedExec } from '../learning/learned-paths.ts';
import { toShellStarts } from '../learning/observed-shell-starts.ts';
import type { FileState } from '../resources/file-state.ts';
import type { LoadedFile, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';

export interface ChainExec {
  readonly caller: string;
  readonly path: string;
  readonly outside?: boolean;
  readonly command?: readonly string[] | undefined;
  /** The script that the caller ran. */
  readonly script?: string;
  /** RFC 3339. The default is the start of the container. */
  readonly time?: string;
}

/** What one container ran while it was learned. */
export interface Chain {
  readonly execs: readonly ChainExec[];
  readonly running: readonly string[];
  /** The commands of its readiness probe and its `preStop` hook. */
  readonly probe?: readonly string[];
  readonly hook?: readonly string[];
  /** The agent counts the shells of the application, which earlier versions do not. */
  readonly countsShells?: boolean;
  /** With it, the agent has seen the state of each program, by default the image's, and what the container loaded. */
  readonly files?: {
    readonly states?: Readonly<Record<string, FileState>>;
    readonly loads?: readonly LoadedFile[];
  };
}

const TIME = '2026-01-31T12:00:00Z';

/** Parses lines of `CALLER PATH [TEXT]`. A leading `>` marks an exec below the runtime's; a text is that of `sh -c`, unless it is `-s NAME`. */
export function parseExecs(lines: string): ChainExec[] {
  return lines
    .trim()
    .split('\n')
    .map((line) => {
      const [, mark, caller = '', path = '', text] = /^\s*(> )?(\S+) (\S+)(?: (.*))?$/.exec(line) ?? [];
      const words = text?.startsWith('-s ') === true ? text.split(' ') : ['-c', text ?? ''];
      const command = text === undefined ? undefined : ['sh', ...words];
      return { caller, path, command, outside: mark !== undefined || caller === 'Runtime' };
    });
}

/** The proposal of a chain, with one container named `app`. */
export function learnChain({ execs, running, files, countsShells }: Chain): WorkloadPolicyProposal {
  const processes = running.map((executablePath) => ({ executablePath, time: TIME }));
  const learned = execs.map(({ outside = false, script, time = TIME, ...call }): LearnedExec => {
    const origin = outside ? 'exec' : 'entrypoint';
    const observed = toObservedCaller({ ...call, origin });
    return {
      containerName: 'app',
      path: new TextEncoder().encode(call.path),
      kind: 'file',
      origin,
      count: 1,
      firstSeen: time,
      lastSeen: time,
      podName: 'web-0',
      nodeName: 'node-1',
      callers: [{ ...observed, ...(script && { scripts: [script] }) }],
      shellStarts: countsShells === true ? toShellStarts(call.path, observed, time) : [],
      ...(files && { fileState: files.states?.[call.path] ?? 'Image' }),
      ...(files &&
        call.caller === 'FirstProgram' && { loads: { fromStart: true, files: [...(files.loads ?? [])] } }),
      ...(call.caller === 'FirstProgram' && { processes }),
    };
  });
  return learn(createEmptyProposal('deploy-web', 'shop'), learned).proposal;
}

export function podSpecOf({ probe, hook }: Chain) {
  const container = {
    name: 'app',
    ...(probe && { readinessProbe: { exec: { command: probe } } }),
    ...(hook && { lifecycle: { preStop: { exec: { command: hook } } } }),
  };
  return { containers: [container] };
}

/** The execs of the usual images of these applications, with shorter directories. */
export const CHAINS = {
  postgres: {
    execs: parseExecs(`
      FirstProgram /bin/tini
      /bin/tini /entry.sh
      /bin/env /bin/bash
      /bin/bash /bin/id
      /bin/bash /bin/chown
      /bin/bash /bin/gosu
      /bin/gosu /entry.sh
      /bin/bash /pg/initdb
      /pg/initdb /bin/dash "/pg/postgres" -V
      /pg/initdb /bin/dash "/pg/postgres" --boot -F
      /bin/dash /pg/postgres
      /pg/postgres /bin/dash locale -a
      /bin/dash /bin/locale
      /bin/bash /pg/pg_ctl
      /pg/pg_ctl /bin/dash exec "/pg/postgres" -c listen_addresses= < "/dev/null" 2>&1
      /bin/bash /pg/psql
      /bin/bash /pg/postgres
      Runtime /bin/dash pg_isready -U postgres
      > /bin/dash /pg/pg_isready`),
    running: ['/bin/tini', '/pg/postgres'],
    probe: ['sh', '-c', 'pg_isready -U postgres'],
  },
  valkey: {
    execs: parseExecs(`
      FirstProgram /entry.sh
      /bin/dash /bin/id
      /bin/dash /bin/find
      /bin/find /bin/chown
      /bin/dash /bin/setpriv
      /bin/setpriv /entry.sh
      /bin/dash /bin/valkey-server
      Runtime /bin/dash valkey-cli ping | grep PONG
      > /bin/dash /bin/valkey-cli
      > /bin/dash /bin/grep`),
    running: ['/bin/valkey-server'],
    probe: ['sh', '-c', 'valkey-cli ping | grep PONG'],
  },
  tomcat: {
    execs: parseExecs(`
      FirstProgram /tomcat/catalina.sh
      /bin/env /bin/bash
      /bin/bash /bin/uname
      /bin/bash /bin/dirname
      /bin/bash /bin/tty
      /bin/bash /jdk/java`),
    running: ['/jdk/java'],
  },
  busybox: {
    execs: parseExecs(`
      FirstProgram /entry.sh
      /bin/busybox /bin/busybox
      /bin/busybox /bin/mosquitto
      Runtime /bin/busybox nc -z localhost 1883
      > /bin/busybox /bin/busybox`),
    running: ['/bin/mosquitto'],
    probe: ['sh', '-c', 'nc -z localhost 1883'],
  },
  npm: {
    execs: parseExecs(`
      FirstProgram /entry.sh
      /bin/dash /npm/npm-cli.js
      /bin/env /bin/node
      /bin/node /bin/dash node server.js
      /bin/dash /bin/node`),
    running: ['/bin/node', '/bin/dash'],
  },
  rabbitmq: {
    execs: parseExecs(`
      FirstProgram /entry.sh
      /bin/env /bin/bash
      /bin/bash /bin/gosu
      /bin/gosu /entry.sh
      /bin/bash /mq/rabbitmq-server
      /bin/dash /bin/dirname
      /bin/dash /erl/erl
      /bin/dash /erl/erlexec
      /erl/erlexec /bin/dash "/erl/epmd" -daemon
      /bin/dash /erl/epmd
      /erl/erlexec /erl/beam.smp
      /erl/beam.smp /erl/erl_child_setup
      /erl/erl_child_setup /bin/dash exec inet_gethost 4
      /bin/dash /erl/inet_gethost
      /erl/erl_child_setup /bin/dash exec /bin/sh -s unix:cmd
      /erl/erl_child_setup /bin/dash exec sh -s disksup 2>&1
      /erl/erl_child_setup /bin/dash -s rabbit_disk_monitor
      /erl/erl_child_setup /erl/erl
      /bin/dash /bin/dash
      /bin/dash /bin/df
      Runtime /mq/rabbitmq-diagnostics
      > /bin/dash /erl/escript
      > /erl/escript /erl/erl`),
    running: ['/bin/dash', '/erl/beam.smp', '/erl/erl_child_setup', '/erl/inet_gethost', '/erl/epmd'],
    probe: ['rabbitmq-diagnostics', '-q', 'ping'],
  },
  web: {
    execs: parseExecs(`
      FirstProgram /entry.sh
      /bin/env /bin/bash
      /bin/bash /bin/find
      /bin/bash /app/server
      /app/server /bin/dash getent hosts example.org
      /app/server /bin/dash getent hosts example.com
      /bin/dash /bin/getent`),
    running: ['/app/server'],
  },
} satisfies Record<string, Chain>;
