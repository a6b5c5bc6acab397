export interface ContainerRuntime {
  /** The runtime's name, such as `containerd` or `cri-o`. */
  readonly name: string;
  /** The runtime's version, such as `2.1.9`, or undefined if it is not known. */
  readonly version: string | undefined;
}

/** A setting in the TOML configuration of a container runtime. */
export interface RuntimeSetting {
  readonly section: string;
  readonly line: string;
}

const NRI_SINCE = { containerd: [2, 0], 'cri-o': [1, 30] } as const;
/**
 * The first version of each container runtime that has NRI's "default validator". That feature can keep containers from
 * starting while the agent is disconnected.
 */
export const VALIDATOR_SINCE = { containerd: [2, 2], 'cri-o': [1, 35] } as const;

const NRI_SETTINGS = {
  containerd: { section: '[plugins."io.containerd.nri.v1.nri"]', line: 'disable = false' },
  'cri-o': { section: '[crio.nri]', line: 'enable_nri = true' },
} as const satisfies Record<string, RuntimeSetting>;
const VALIDATOR_SETTINGS = {
  containerd: { section: '[plugins."io.containerd.nri.v1.nri".default_validator]', line: 'enable = true' },
  'cri-o': { section: '[crio.nri.default_validator]', line: 'nri_enable_default_validator = true' },
} as const satisfies Record<string, RuntimeSetting>;

/** Reads `status.nodeInfo.containerRuntimeVersion` of a node, such as `containerd://2.1.9`. */
export function parseNodeRuntime(text: string): ContainerRuntime | undefined {
  const [, name, version = ''] = /^([\w.-]+):\/\/v?(.*)$/.exec(text) ?? [];
  return name === undefined ? undefined : { name, version: version === '' ? undefined : version };
}

/** Whether NRI is enabled by default; undefined if unknown. */
export function hasNriByDefault(runtime: ContainerRuntime): boolean | undefined {
  return isSince(runtime, NRI_SINCE);
}

/** Whether the runtime can reject containers while a required plugin is disconnected; undefined if unknown. */
export function hasValidator(runtime: ContainerRuntime): boolean | undefined {
  return isSince(runtime, VALIDATOR_SINCE);
}

/** Whether the runtime starts a container although an NRI plugin has answered StartContainer with an error. */
export function ignoresRefusedStart({ name }: ContainerRuntime): boolean {
  return name === 'cri-o';
}

/** Whether the runtime is a containerd before 1.7.26, which cannot send an NRI plugin a list of more than 4 MiB. */
export function isLimitedToSmallLists({ name, version = '' }: ContainerRuntime): boolean {
  const [, patch] = /^v?1\.7\.(\d+)/.exec(version) ?? [];
  return name === 'containerd' && patch !== undefined && Number(patch) < 26;
}

/** Returns the line of a runtime's configuration that enables NRI, or undefined for an unknown runtime. */
export function nriSetting({ name }: ContainerRuntime): RuntimeSetting | undefined {
  return isRuntime(name) ? NRI_SETTINGS[name] : undefined;
}

/**
 * Returns the setting that makes a runtime refuse containers while a required NRI plugin is missing, if it is known.
 */
export function validatorSetting({ name }: ContainerRuntime): RuntimeSetting | undefined {
  return isRuntime(name) ? VALIDATOR_SETTINGS[name] : undefined;
}

function isRuntime(name: string): name is keyof typeof NRI_SETTINGS {
  return Object.hasOwn(NRI_SETTINGS, name);
}

function isSince(
  { name, version }: ContainerRuntime,
  since: Readonly<Record<keyof typeof NRI_SETTINGS, readonly [number, number]>>,
): boolean | undefined {
  const [, major, minor] = /^v?(\d+)\.(\d+)/.exec(version ?? '') ?? [];
  if (!isRuntime(name) || major === undefined) return undefined;
  const [sinceMajor, sinceMinor] = since[name];
  return Number(major) === sinceMajor ? Number(minor) >= sinceMinor : Number(major) > sinceMajor;
}
