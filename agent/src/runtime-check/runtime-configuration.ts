import { basename } from 'node:path';
import {
  type ContainerRuntime,
  hasNriByDefault,
  hasValidator,
} from '@runtime-enforcer/api/platform/container-runtime';

export type TomlTable = ReadonlyMap<string, unknown>;
export type CgroupDriver = 'systemd' | 'cgroupfs';

/** The effective settings of a container runtime. A field is undefined if its value is not known. */
export interface RuntimeConfiguration {
  /** The OCI runtime for pods without a RuntimeClass, such as `runc`. */
  readonly ociRuntime: string | undefined;
  readonly cgroupDriver: CgroupDriver | undefined;
  /** Whether NRI is enabled, so that plugins such as the agent can connect. */
  readonly nri: boolean | undefined;
  /**
   * The instruction for the user if NRI plugins cannot connect because of an option such as `disable_connections`. It
   * is undefined if only the option that turns NRI on or off has to be changed.
   */
  readonly nriRemedy: string | undefined;
  /** The path of the NRI socket, or undefined if the runtime uses the default path. */
  readonly nriSocket: string | undefined;
  readonly validator: boolean | undefined;
}

const CONTAINERD_NRI = 'io.containerd.nri.v1.nri';
/** The names of containerd's CRI plugin in versions 3, 2 and 1 of the configuration format. */
const CONTAINERD_CRI = ['io.containerd.cri.v1.runtime', 'io.containerd.grpc.v1.cri', 'cri'] as const;
const RUNC_TYPE = /^io\.containerd\.runc\.v\d$/;

/**
 * Extracts the options that matter to the agent from containerd's configuration. An option that is not set gets the
 * default of this containerd version. Throws if a boolean option has a value of another type.
 */
export function parseContainerdConfiguration(
  file: TomlTable,
  runtime: ContainerRuntime,
): RuntimeConfiguration {
  const plugins = tableAt(file, 'plugins');
  const nri = tableAt(plugins, CONTAINERD_NRI);
  const remedy = findContainerdNriRemedy(file, nri);
  const disable = flagAt(nri, 'disable');
  const isEnabled = disable === undefined ? hasNriByDefault(runtime) : !disable;
  return {
    ...readContainerdDefaultRuntime(plugins),
    nri: remedy === undefined ? isEnabled : false,
    nriRemedy: remedy,
    nriSocket: textAt(nri, 'socket_path'),
    validator: validatorOf(flagAt(tableAt(nri, 'default_validator'), 'enable'), runtime),
  };
}

/**
 * Returns an instruction for the user if `disabled_plugins` or `disable_connections` in containerd's configuration
 * keeps NRI plugins from connecting.
 */
function findContainerdNriRemedy(file: TomlTable, nri: TomlTable): string | undefined {
  const disabled = file.get('disabled_plugins');
  if (Array.isArray(disabled) && disabled.includes(CONTAINERD_NRI))
    return `Remove ${CONTAINERD_NRI} from disabled_plugins`;
  if (flagAt(nri, 'disable_connections') === true)
    return `Set disable_connections = false in [plugins."${CONTAINERD_NRI}"]`;
  return undefined;
}

function readContainerdDefaultRuntime(
  plugins: TomlTable,
): Pick<RuntimeConfiguration, 'ociRuntime' | 'cgroupDriver'> {
  const cri = CONTAINERD_CRI.map((name) => tableAt(plugins, name, 'containerd')).find(({ size }) => size > 0);
  const name = textAt(cri, 'default_runtime_name') ?? 'runc';
  const handler = tableAt(cri, 'runtimes', name);
  const type = textAt(handler, 'runtime_type') ?? 'io.containerd.runc.v2';
  // The agent reads `BinaryName` and `SystemdCgroup` only for containerd's runc shim. For any other shim, report the
  // shim's name as the OCI runtime, such as `kata` for `io.containerd.kata.v2`, and leave the cgroup driver unknown.
  if (!RUNC_TYPE.test(type))
    return {
      ociRuntime: /^io\.containerd\.([\w-]+)\.v\d+$/.exec(type)?.[1] ?? name,
      cgroupDriver: undefined,
    };
  const options = tableAt(handler, 'options');
  return {
    ociRuntime: basename(textAt(options, 'BinaryName') ?? 'runc'),
    cgroupDriver: flagAt(options, 'SystemdCgroup') === true ? 'systemd' : 'cgroupfs',
  };
}

/**
 * Extracts the options that matter to the agent from CRI-O's configuration. An option that is not set gets the default
 * of this CRI-O version. Throws if a boolean option has a value of another type.
 */
export function parseCrioConfiguration(file: TomlTable, runtime: ContainerRuntime): RuntimeConfiguration {
  const settings = tableAt(file, 'crio', 'runtime');
  const nri = tableAt(file, 'crio', 'nri');
  const name = textAt(settings, 'default_runtime');
  const path = name === undefined ? undefined : textAt(tableAt(settings, 'runtimes', name), 'runtime_path');
  const isClosed = flagAt(nri, 'nri_disable_connections') === true;
  const isEnabled = flagAt(nri, 'enable_nri') ?? hasNriByDefault(runtime);
  return {
    ociRuntime: path === undefined ? name : basename(path),
    cgroupDriver: textAt(settings, 'cgroup_manager') === 'cgroupfs' ? 'cgroupfs' : 'systemd',
    nri: isClosed ? false : isEnabled,
    nriRemedy: isClosed ? 'Set nri_disable_connections = false in [crio.nri]' : undefined,
    nriSocket: textAt(nri, 'nri_listen'),
    validator: validatorOf(
      flagAt(tableAt(nri, 'default_validator'), 'nri_enable_default_validator'),
      runtime,
    ),
  };
}

/**
 * Returns whether NRI's default validator is on, with which the runtime rejects containers whose required plugins are
 * not connected. `flag` is the value in the configuration. It has no effect if the runtime's version has no validator.
 */
function validatorOf(flag: boolean | undefined, runtime: ContainerRuntime): boolean | undefined {
  return flag === true ? hasValidator(runtime) : false;
}

const EMPTY: TomlTable = new Map();

function tableAt(table: TomlTable | undefined, ...names: readonly string[]): TomlTable {
  return names.reduce((outer, name) => {
    const inner = outer.get(name);
    return isTable(inner) ? inner : EMPTY;
  }, table ?? EMPTY);
}

/** Returns a string setting, or undefined if it is missing, empty or not a string. */
function textAt(table: TomlTable | undefined, name: string): string | undefined {
  const value = table?.get(name);
  return typeof value === 'string' && value !== '' ? value : undefined;
}

function flagAt(table: TomlTable, name: string): boolean | undefined {
  const value = table.get(name);
  if (value === undefined || typeof value === 'boolean') return value;
  throw new Error(
    `${name} in the configuration of the container runtime: expected true or false, without quotes`,
  );
}

function isTable(value: unknown): value is TomlTable {
  return value instanceof Map;
}

/**
 * Merges two TOML tables recursively, with the values of `above` taking precedence. A nested table for which
 * `isReplaced` returns true is replaced as a whole.
 */
export function mergeTables(
  below: TomlTable,
  above: TomlTable,
  isReplaced: (keys: readonly string[]) => boolean = () => false,
  keys: readonly string[] = [],
): TomlTable {
  const merged = new Map(below);
  for (const [key, value] of above) {
    const before = merged.get(key);
    const nested = [...keys, key];
    merged.set(
      key,
      isTable(before) && isTable(value) && !isReplaced(nested)
        ? mergeTables(before, value, isReplaced, nested)
        : value,
    );
  }
  return merged;
}
