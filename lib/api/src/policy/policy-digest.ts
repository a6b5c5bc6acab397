import { hash } from 'node:crypto';
import {
  withExecutables,
  type ExecutableRules,
  type OtherMountNamespaces,
  type PolicyMode,
  imageSettings,
  isPattern,
} from '../resources/container-rules.ts';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { PathPattern } from '../paths/path-pattern.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';

/** The rule name for unlisted containers. It is not a valid container name. */
export const UNLISTED = '*';
/** The rule name of `defaultRules`. */
export const DEFAULT_RULES = '+';
/** Precedes the entries of `allowedLibraries` in an allow-list, so that they match no exec. */
export const LIBRARY_MARK = 'L';

/** The settings that compare files with the image, in the order of the digest. */
export const IMAGE_CHECKS = ['drift', 'imageFiles', 'libraries', 'memoryFiles'] as const;
export type ImageCheck = (typeof IMAGE_CHECKS)[number];

/** Each node reports a digest per policy; a full SHA-256 would dominate the traffic. */
export const POLICY_DIGEST_BYTES = 16;

/** What a node enforces for a container, apart from its allow-list and the mode of the policy. */
export interface RuleSettings {
  readonly otherMountNamespaces: OtherMountNamespaces;
  readonly allowsHostFiles?: true;
  readonly ownMode?: PolicyMode;
  /** Those that are `Deny` or `All`. Never empty. */
  readonly imageChecks?: readonly ImageCheck[];
  /** The end of the monitor window, in milliseconds since 1970. */
  readonly monitorUntilMs?: number;
}

export interface NodeRule {
  readonly container: string;
  readonly paths: readonly ExecutablePath[];
  readonly patterns: readonly PathPattern[];
  readonly settings: RuleSettings;
}

type EnforcedSpec = Pick<
  WorkloadPolicySpec,
  'rulesByContainer' | 'defaultRules' | 'unlistedContainers' | 'allowPodMonitorUntil'
>;

/** The rules that a node loads. `unlistedContainers: deny` adds an empty allow-list. */
export function toNodeRules({
  rulesByContainer,
  defaultRules,
  unlistedContainers,
  allowPodMonitorUntil,
}: EnforcedSpec): NodeRule[] {
  const rules = [...rulesByContainer];
  if (defaultRules !== undefined) rules.push([DEFAULT_RULES, defaultRules]);
  else if (unlistedContainers === 'deny') rules.push([UNLISTED, withExecutables(undefined, {})]);
  return rules.map(([container, { mode, executables }]) => ({
    container,
    ...toListEntries(executables),
    settings: {
      ...toImageChecks(executables),
      otherMountNamespaces: executables.otherMountNamespaces,
      ...(executables.foreignRoot === 'Allow' && { allowsHostFiles: true }),
      ...(mode !== undefined && { ownMode: mode }),
      ...(allowPodMonitorUntil !== undefined && { monitorUntilMs: Date.parse(allowPodMonitorUntil) }),
    },
  }));
}

function toListEntries({
  allowed,
  allowedPatterns = [],
  allowedLibraries,
}: ExecutableRules): Pick<NodeRule, 'paths' | 'patterns'> {
  if (allowedLibraries === undefined) return { paths: allowed, patterns: allowedPatterns };
  const entries = { paths: [...allowed], patterns: [...allowedPatterns] };
  for (const library of allowedLibraries) {
    if (isPattern(library)) entries.patterns.push(withLibraryMark(library));
    else entries.paths.push(withLibraryMark(library));
  }
  return entries;
}

export function withLibraryMark<T extends ExecutablePath | PathPattern>(entry: T): T {
  return `${LIBRARY_MARK}${entry}` as T;
}

function toImageChecks(executables: ExecutableRules): Pick<RuleSettings, 'imageChecks'> {
  const settings = imageSettings(executables);
  const imageChecks = IMAGE_CHECKS.filter((name) => settings[name] === 'Deny' || settings[name] === 'All');
  return imageChecks.length === 0 ? {} : { imageChecks };
}

/** A container with its settings and the digest of its allow-list. */
export type RuleDigest = readonly [container: string, settings: RuleSettings, list: string];

/** The digest that an agent reports for a fully loaded policy. */
export function policyDigest(spec: EnforcedSpec): string {
  return rulesDigest(
    toNodeRules(spec).map(({ container, settings, paths, patterns }) => [
      container,
      settings,
      listDigest([...new Set(paths)].sort(), [...new Set(patterns)].sort()),
    ]),
  );
}

/**
 * The first {@link POLICY_DIGEST_BYTES} bytes of the SHA-256, in hexadecimal. Independent of order. Absent settings add
 * nothing, so that all versions agree on the policies that they all accept.
 */
export function rulesDigest(rules: readonly RuleDigest[]): string {
  const sorted = rules
    .toSorted(([one], [other]) => (one < other ? -1 : 1))
    .map(
      ([container, { otherMountNamespaces, allowsHostFiles, ownMode, monitorUntilMs, imageChecks }, list]) =>
        [container, otherMountNamespaces, list, allowsHostFiles, ownMode, monitorUntilMs, imageChecks].filter(
          (field) => field !== undefined,
        ),
    );
  return hash('sha256', JSON.stringify(sorted)).slice(0, POLICY_DIGEST_BYTES * 2);
}

/** Hexadecimal SHA-256 of sorted, unique paths and patterns. Their text maps one-to-one to their bytes and has no NUL. */
export function listDigest(paths: readonly string[], patterns: readonly string[] = []): string {
  return hash('sha256', (patterns.length === 0 ? paths : [...paths, '', ...patterns]).join('\0'));
}
