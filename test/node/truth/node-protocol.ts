/** The guest's ports. An agent that replaces another one needs its own, because both use the guest's address. */
export const CONTROL_PORT = 7_000;
export const AGENT_PORTS = [
  { grpc: 50_051, probes: 8_081 },
  { grpc: 50_052, probes: 8_082 },
] as const;

/** An index of {@link AGENT_PORTS}. */
export type AgentSlot = 0 | 1;

/** The guest prints this line when it accepts calls. */
export const LISTENING = 'the node accepts calls';

/** A second name of the toolbox image on the node. */
export const MIRRORED_IMAGE = 'mirror.test.local/hub/toolbox:1';

export const CONTAINER = 'app';
/** The first program of each container. It makes the attempts, which costs far less than an exec by the runtime. */
export const SHELL = '/bin/sh';
/** Maps a file as the dynamic loader does. */
export const LOADER = '/tools/fileuse';
/** Starts a program as an application does, which is no shell or wrapper. */
export const APPLICATION = '/tools/relay';
export const PROGRAMS_IN_GUEST = '/run/payload/tools';

/** It appends a byte to `/shared/tool`, which so becomes a file that an init container left. */
export const INIT_CONTAINER = 'copy';
export const INIT_VOLUME = { name: 'shared', mountPath: '/shared', readOnly: false } as const;

/** The volumes of each container. Each has a program named `tool`. */
export const VOLUMES = [
  { name: 'tools', mountPath: '/tools', readOnly: true },
  { name: 'data', mountPath: '/data', readOnly: false },
  INIT_VOLUME,
] as const;

/** One use of a file in a container. */
export interface Attempt {
  /** As the caller names it. */
  readonly path: string;
  readonly use: 'Program' | 'Library';
  /** A `written` file is created or overwritten in the container before its first use. An init container has `left` one. */
  readonly file: 'image' | 'written' | 'volume' | 'left' | 'link';
  /** The path that a link resolves to. */
  readonly target?: string;
  /** {@link APPLICATION} gives this to the shell at `path`. It has one line, and exits with 0. */
  readonly shellCommand?: string;
}

export type Outcome = 'ran' | 'denied';

export interface NodePod {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly image: string;
  readonly env: Readonly<Record<string, string>>;
}

/** What the host can do on the node. Functions that start a container return its ID. */
export interface NodeCalls {
  /** Returns before the agent is ready. */
  startAgent(slot: AgentSlot, podName: string): Promise<void>;
  signalAgent(slot: AgentSlot, signal: 'SIGTERM' | 'SIGKILL' | 'SIGSTOP'): Promise<void>;
  /** The latest warnings and errors of all agents. */
  agentWarnings(): Promise<readonly string[]>;
  override(mode: 'monitor' | 'off' | 'clear'): Promise<void>;
  /** While it is `cut`, agents cannot reach the runtime's NRI socket. */
  setRuntimeConnection(state: 'cut' | 'open'): Promise<void>;
  /** Also returns the state of the init container, for the pod's status. */
  startPod(pod: NodePod): Promise<{ readonly containerId: string; readonly initState: object }>;
  restartContainer(uid: string): Promise<string>;
  removePod(uid: string): Promise<void>;
  attempt(uid: string, attempts: readonly Attempt[]): Promise<readonly Outcome[]>;
}
