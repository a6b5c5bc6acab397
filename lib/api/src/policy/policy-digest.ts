// The digest by which a node confirms a policy. The agent computes it from what it has loaded, and the controller from
// the spec. All releases must compute the same digest for a policy that they all accept.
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

/** The rule name for unlisted containers. It is not a valid container name. */
export const UNLISTED = '*';
/** The rule name of `defaultRules`. */
export const DEFAULT_RULES = '+';

/** Each node reports a digest per policy; a full SHA-256 would dominate the traffic. */
export const POLICY_DIGEST_BYTES = 16;

/** What a node enforces for a container, apart from its allow-list and the mode of the policy. */
export interface RuleSettings {
  /** In the order of `FLAG_SETTINGS`. */
  readonly enabled: readonly FlagSetting[];
  /** See `allowsSharedMappings`. No digest covers this, because earlier releases do not distinguish it. */
  readonly sharedMappings?: true;
  readonly ownMode?: PolicyMode;
  /** The end of the monitor window, in milliseconds since 1970. */
  readonly monitorUntilMs?: number;
  /** The fingerprint of the policy's exceptions, so that the digest covers them. */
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

/** The rules that a node loads. `unlistedContainers: deny` adds an empty allow-list. */
export function* toNodeRules(spec: EnforcedSpec): Steps<NodeRule[]> {
  const containers = [...spec.rulesByContainer.keys()];
  if (spec.defaultRules !== undefined) containers.push(DEFAULT_RULES);
  else if (spec.unlistedContainers === 'deny') containers.push(UNLISTED);
  const keys = yield* listExceptionKeys(spec.exceptions ?? []);
  const exceptions = keys.length > 0 ? fingerprint(keys) : undefined;
  // These rules are resolved without the policy's mode and its exceptions. A container with exceptions gets a separate
  // rule.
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

/** @param monitorUntil the end of the policy's monitor window, which the kernel applies to canary pods */
export function* toNodeRule(rules: EffectiveRules, monitorUntil: string | undefined): Steps<NodeRule> {
  const { container, ownMode } = rules;
  const executables: Settings = rules.executables ?? {};
  yield;
  // `toNodeEntries` then finds the table in the cache.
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
 * The names of shells that later versions added. Digests leave them out, so that all versions compute the same digest.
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

/** The entries of the lists, the file names that `shells: Deny` stands for, and the table of `allowedShellCommands`. */
export function toNodeEntries(settings: Settings): Pick<NodeRule, 'paths' | 'patterns' | 'shellTable'> {
  const { paths: listed, patterns } = toListEntries(settings);
  const paths = isEnabled(settings, 'shells') ? [...listed, ...NAME_ENTRIES] : listed;
  const { allowedShellCommands = [] } = settings;
  const table = allowedShellCommands.length > 0 ? compileShellCommands(allowedShellCommands) : undefined;
  if (table === undefined) return { paths, patterns };
  return { paths: [...paths, ...POSIX_SHELL_ENTRIES], patterns, shellTable: table };
}

/** A container with its settings and the digest of its allow-list. */
export type RuleDigest = readonly [container: string, settings: RuleSettings, list: string];

/** The digest that an agent reports for a fully loaded policy. */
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
 * The first {@link POLICY_DIGEST_BYTES} bytes of the SHA-256, in hexadecimal. Independent of order. Absent settings add
 * nothing, so that all versions agree on the policies that they all accept.
 */
export function rulesDigest(rules: readonly RuleDigest[]): string {
  const sorted = rules
    .toSorted(([one], [other]) => (one < other ? -1 : 1))
    .map(([container, { enabled, ownMode, monitorUntilMs, exceptions }, list]) => {
      // The two oldest settings have fields of their own.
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

/** The roles of a policy. They depend on its `binding`, and on the older policies of its namespace. */
export function rolesOf(name: string, selected: NamespacePolicies): readonly ImplicitRole[] {
  return REPORTED_ROLES.filter((role) => selected[role]?.metadata.name === name);
}

/** The `namespace/name` of the policy in each role that is taken. */
export function selectedKeys(selected: NamespacePolicies): readonly string[] {
  return REPORTED_ROLES.flatMap((role) => (selected[role] ? [toPolicyKey(selected[role].metadata)] : []));
}

/** A digest of rules that also covers the roles. Without roles, or without rules, it stays as it is. */
export function digestWithRoles(digest: string, roles: readonly ImplicitRole[] = []): string {
  if (digest === '' || roles.length === 0) return digest;
  return hash('sha256', [digest, ...roles].join(' ')).slice(0, POLICY_DIGEST_BYTES * 2);
}

/** Names a version of a policy's spec and temporary exceptions, for a node that has not loaded it. */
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

/** Hexadecimal SHA-256 of sorted, unique paths and patterns. Their text maps one-to-one to their bytes and has no NUL. */
export function listDigest(
  paths: readonly string[],
  patterns: readonly string[] = [],
  shellTable?: ShellTable,
): string {
  let digested = paths.filter((path) => !UNDIGESTED_ENTRIES.has(path));
  if (shellTable !== undefined) digested = [...digested, ...toDigestedTexts(shellTable)].sort();
  return hash('sha256', (patterns.length === 0 ? digested : [...digested, '', ...patterns]).join('\0'));
}
