// Computes the digest that shows whether a node has loaded the current rules of a policy. The agent computes it from
// what it has loaded, and the controller computes it from the spec. Every release must compute the same digest for a
// policy that it accepts, because agents and controller can differ in version.
import { hash } from 'node:crypto';
import { finishSteps, type Steps } from '../base/steps.ts';
import type { PolicyMode } from '../resources/container-rules.ts';
import {
  allowsSharedMappings,
  FLAG_SETTINGS,
  isEnabled,
  SWITCHES,
  toListEntries,
  type Settings,
  type FlagSetting,
} from '../resources/rule-settings.ts';
import { toPolicyKey } from '../resources/policy-key.ts';
import type { NamespacePolicies } from './applied-policies.ts';
import { monitorWindowOf } from './binding.ts';
import { AFTER_ALL_ENDS, resolveRules, type EffectiveRules, type WrittenRules } from './effective-rules.ts';
import { DIGESTED_SHELL_NAMES, POSIX_SHELL_NAMES, SHELL_NAMES } from '../shell/known-programs.ts';
import { toDigestedTexts } from '../shell/released-table.ts';
import type { ShellTable } from '../shell/shell-table.ts';
import { compileInSteps, compileShellCommands } from '../shell/table-compiler.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { PathPattern } from '../paths/path-pattern.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { fingerprint, listExceptionKeys } from './exceptions/exceptions.ts';

/** The container name under which a node stores the rules for unlisted containers. No real container can have it. */
export const UNLISTED = '*';
/** The container name under which a node stores `defaultRules`. No real container can have it. */
export const DEFAULT_RULES = '+';

/** The length of a policy's digest. Each node reports one per policy, so a full SHA-256 would dominate the traffic. */
export const POLICY_DIGEST_BYTES = 16;

/** What a node enforces for a container, apart from its allow-list and the mode of the policy. */
export interface RuleSettings {
  /** The settings that are switched on, in the order of `FLAG_SETTINGS`. */
  readonly enabled: readonly FlagSetting[];
  /**
   * Set if the container may map a memory file as shared, executable memory (see `allowsSharedMappings`). The policy's
   * digest ignores this field, because it must equal the digest of earlier releases, which lack the field.
   */
  readonly sharedMappings?: true;
  readonly ownMode?: PolicyMode;
  /** The policy's `allowPodMonitorUntil`, in milliseconds since 1970. */
  readonly monitorUntilMs?: number;
  /** A hash of the policy's exceptions, so that editing an exception changes the policy's digest. */
  readonly exceptions?: string;
}

export interface NodeRule {
  readonly container: string;
  readonly paths: readonly ExecutablePath[];
  readonly patterns: readonly PathPattern[];
  readonly shellTable?: ShellTable;
  readonly settings: RuleSettings;
}

type EnforcedSpec = Pick<
  WorkloadPolicySpec,
  'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'allowPodMonitorUntil'
> &
  Partial<Pick<WorkloadPolicySpec, 'binding' | 'exceptions'>>;

/**
 * Returns the rules that a node loads for each container of a policy. Without `defaultRules`,
 * `unlistedContainers: deny` adds an empty allow-list under the name {@link UNLISTED}.
 */
export function* toNodeRules(spec: EnforcedSpec): Steps<NodeRule[]> {
  const containers = [...spec.rulesByContainer.keys()];
  if (spec.defaultRules !== undefined) containers.push(DEFAULT_RULES);
  else if (spec.unlistedContainers === 'deny') containers.push(UNLISTED);
  const keys = yield* listExceptionKeys(spec.exceptions ?? []);
  const exceptions = keys.length > 0 ? fingerprint(keys) : undefined;
  // Leave out the policy's mode and its exceptions here. The agent loads separate rules for each container to which an
  // exception applies.
  const common: WrittenRules = { ...spec, mode: 'protect', exceptions: [] };
  const rules: NodeRule[] = [];
  for (const container of containers) {
    const rule = yield* toNodeRule(
      resolveRules(common, { container }, AFTER_ALL_ENDS),
      monitorWindowOf(spec),
    );
    rules.push(exceptions === undefined ? rule : { ...rule, settings: { ...rule.settings, exceptions } });
  }
  return rules;
}

/**
 * Converts the rules of one container into the form that a node loads.
 * @param monitorUntil the time until which the kernel only monitors pods whose label asks for monitor mode
 */
export function* toNodeRule(rules: EffectiveRules, monitorUntil: string | undefined): Steps<NodeRule> {
  const { container, ownMode } = rules;
  const executables: Settings = rules.executables ?? {};
  yield;
  // Compile the shell commands in steps now, so that `toNodeEntries` finds the result cached and does not block.
  if (executables.allowedShellCommands !== undefined) yield* compileInSteps(executables.allowedShellCommands);
  let settings: RuleSettings = { enabled: FLAG_SETTINGS.filter((name) => isEnabled(executables, name)) };
  if (allowsSharedMappings(executables)) settings = { ...settings, sharedMappings: true };
  if (ownMode !== undefined) settings = { ...settings, ownMode };
  if (monitorUntil !== undefined) settings = { ...settings, monitorUntilMs: Date.parse(monitorUntil) };
  return { container, ...toNodeEntries(executables), settings };
}

const NAME_ENTRIES = Object.values(SHELL_NAMES).flatMap(toNameEntries);
const POSIX_SHELL_ENTRIES = Object.values(POSIX_SHELL_NAMES).flatMap(toNameEntries);
/**
 * The allow-list entries for shell names that the first releases did not know. A policy's digest ignores them, so that
 * agents and a controller of different releases compute the same digest.
 */
const UNDIGESTED_ENTRIES: ReadonlySet<string> = new Set(NAME_ENTRIES).difference(
  new Set(DIGESTED_SHELL_NAMES.flatMap(toNameEntries)),
);

function toNameEntries({
  mark,
  names,
}: {
  readonly mark: string;
  readonly names: Iterable<string>;
}): ExecutablePath[] {
  return Array.from(names, (name) => `${mark}/${name}` as ExecutablePath);
}

/**
 * Returns what a node stores in the kernel for these settings: the entries of all lists, the file names of the shells
 * that the settings restrict, and the compiled `allowedShellCommands`.
 */
export function toNodeEntries(settings: Settings): Pick<NodeRule, 'paths' | 'patterns' | 'shellTable'> {
  const { paths: listed, patterns } = toListEntries(settings);
  const paths = isEnabled(settings, 'shells') ? [...listed, ...NAME_ENTRIES] : listed;
  const { allowedShellCommands = [] } = settings;
  const table = allowedShellCommands.length > 0 ? compileShellCommands(allowedShellCommands) : undefined;
  if (table === undefined) return { paths, patterns };
  return { paths: [...paths, ...POSIX_SHELL_ENTRIES], patterns, shellTable: table };
}

/** The input to a policy's digest for one container: its name, its settings, and the digest of its allow-list. */
export type RuleDigest = readonly [container: string, settings: RuleSettings, list: string];

/** Returns the digest that an agent will report once it has fully loaded this policy. */
export function policyDigest(spec: EnforcedSpec): string {
  return finishSteps(digestInSteps(spec));
}

export function* digestInSteps(spec: EnforcedSpec): Steps<string> {
  const digests: RuleDigest[] = [];
  for (const { container, settings, paths, patterns, shellTable } of yield* toNodeRules(spec)) {
    yield;
    const list = listDigest([...new Set(paths)].sort(), [...new Set(patterns)].sort(), shellTable);
    digests.push([container, settings, list]);
  }
  return rulesDigest(digests);
}

/**
 * Returns the digest of the rules of all containers, in any order: the first {@link POLICY_DIGEST_BYTES} bytes of a
 * SHA-256, in hexadecimal. A setting that is absent adds nothing to the hash, so releases with and without that setting
 * compute the same digest.
 */
export function rulesDigest(rules: readonly RuleDigest[]): string {
  const sorted = rules
    .toSorted(([one], [other]) => (one < other ? -1 : 1))
    .map(([container, { enabled, ownMode, monitorUntilMs, exceptions }, list]) => {
      // `otherMountNamespaces` and `foreignRoot` are hashed at fixed positions, and not in the list of settings.
      // Earlier releases hash them that way, and all releases must compute the same digest.
      const named = enabled.filter((name) => name !== 'otherMountNamespaces' && name !== 'foreignRoot');
      return [
        container,
        SWITCHES.otherMountNamespaces[enabled.includes('otherMountNamespaces') ? 'on' : 'off'],
        list,
        enabled.includes('foreignRoot') || undefined,
        ownMode,
        monitorUntilMs,
        named.length > 0 ? named : undefined,
        exceptions && { exceptions },
      ].filter((field) => field !== undefined);
    });
  return hash('sha256', JSON.stringify(sorted)).slice(0, POLICY_DIGEST_BYTES * 2);
}

const REPORTED_ROLES = ['namespaceDefault', 'namespaceWide', 'clusterWide', 'clusterTrial'] as const;

/** How a policy applies to pods that do not name it. */
export type ImplicitRole = (typeof REPORTED_ROLES)[number];

/**
 * Returns the ways in which the named policy applies to pods that do not name it. They depend on its `binding`, and on
 * whether an older policy of the namespace has the same `binding`.
 */
export function rolesOf(name: string, selected: NamespacePolicies): readonly ImplicitRole[] {
  return REPORTED_ROLES.filter((role) => selected[role]?.metadata.name === name);
}

/** Returns the `namespace/name` of each policy that applies to the pods of a namespace without being named. */
export function selectedKeys(selected: NamespacePolicies): readonly string[] {
  return REPORTED_ROLES.flatMap((role) => (selected[role] ? [toPolicyKey(selected[role].metadata)] : []));
}

/**
 * Combines the digest of a policy's rules with the ways in which the policy applies to pods that do not name it, for
 * example as the namespace's default. If `digest` or `roles` is empty, `digest` is returned unchanged.
 */
export function digestWithRoles(digest: string, roles: readonly ImplicitRole[] = []): string {
  if (digest === '' || roles.length === 0) return digest;
  return hash('sha256', [digest, ...roles].join(' ')).slice(0, POLICY_DIGEST_BYTES * 2);
}

/**
 * Returns a string that identifies one version of a policy's spec and temporary exceptions. Unlike a digest of the
 * rules, a node can compute it without loading the policy.
 */
export function toRevision({
  uid,
  generation,
  temporaryDigest,
}: {
  readonly uid?: string | undefined;
  readonly generation?: number | undefined;
  readonly temporaryDigest?: string | undefined;
}): string {
  const ofSpec = `${uid ?? ''}/${generation ?? 0}`;
  return temporaryDigest ? `${ofSpec}/${temporaryDigest}` : ofSpec;
}

/**
 * Returns the SHA-256 of an allow-list in hexadecimal. The paths and patterns must be sorted and unique. They can be
 * joined with NUL because none contains NUL, and each string stands for exactly one sequence of bytes.
 */
export function listDigest(
  paths: readonly string[],
  patterns: readonly string[] = [],
  shellTable?: ShellTable,
): string {
  let digested = paths.filter((path) => !UNDIGESTED_ENTRIES.has(path));
  if (shellTable !== undefined) digested = [...digested, ...toDigestedTexts(shellTable)].sort();
  return hash('sha256', (patterns.length === 0 ? digested : [...digested, '', ...patterns]).join('\0'));
}
