import { parseExecutablePath, type ExecutablePath, executablePathBytes } from '../paths/executable-path.ts';
import { quote, type Parsed, type PathSegment, fieldError } from '../schema/field-error.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import { MAX_CONTAINERS, MAX_PATHS_PER_CONTAINER } from './limits.ts';
import {
  findExcessShape,
  parsePathPattern,
  PATTERN_LIMITS,
  type PathPattern,
} from '../paths/path-pattern.ts';
import { list, mapOf, mapped, object, oneOf, report, type Check } from '../schema/validators.ts';

/** `monitor` reports what is not on the allow-list; `protect` also denies it with EPERM. */
export type PolicyMode = (typeof POLICY_MODES)[number];

export const POLICY_MODES = ['monitor', 'protect'] as const;

/** What a container may start. */
export interface ContainerRules {
  /** Overrides the mode of the policy. */
  readonly mode?: PolicyMode;
  readonly executables: ExecutableRules;
}

export interface ExecutableRules {
  /** Exact paths. */
  readonly allowed: readonly ExecutablePath[];
  readonly allowedPatterns?: readonly PathPattern[];
  readonly otherMountNamespaces: OtherMountNamespaces;
  /** Whether every host file may run: through `/proc/1/root`, or in the host's mount namespace. Absent: `Deny`. */
  readonly foreignRoot?: Permission;
  /** Whether a listed file may run after it was changed or created in the container. Absent: `Allow`. */
  readonly drift?: Permission;
  /** `All`: every unchanged file of the image may run. Absent: `Listed`. */
  readonly imageFiles?: 'Listed' | 'All';
  /** Whether files that are not from the image may be mapped as executable. Absent: as `drift`. */
  readonly libraries?: Permission;
  /** Paths and patterns that are exempt from `libraries: Deny`. */
  readonly allowedLibraries?: readonly (ExecutablePath | PathPattern)[];
  /** Whether memfd files may be mapped as executable. Absent: as `libraries`. */
  readonly memoryFiles?: Permission;
}

export type Permission = 'Allow' | 'Deny';

/** The settings that compare files with the image, with their defaults. */
export function imageSettings({
  drift = 'Allow',
  imageFiles = 'Listed',
  libraries = drift,
  memoryFiles = libraries,
}: Partial<ExecutableRules> = {}): Required<
  Pick<ExecutableRules, 'drift' | 'imageFiles' | 'libraries' | 'memoryFiles'>
> {
  return { drift, imageFiles, libraries, memoryFiles };
}

export function isPattern(entry: ExecutablePath | PathPattern): entry is PathPattern {
  return entry.includes('*');
}

/**
 * The action for an exec outside the container's mount namespace, where any file can appear under any path: `deny` makes it
 * a violation regardless of its path, `unchecked` skips the check.
 */
export type OtherMountNamespaces = (typeof OTHER_MOUNT_NAMESPACES)[number];

export const OTHER_MOUNT_NAMESPACES = ['deny', 'unchecked'] as const;
export const DEFAULT_OTHER_MOUNT_NAMESPACES: OtherMountNamespaces = 'deny';

/** By container name: init, sidecar, main and ephemeral containers alike. */
export type RulesByContainer = ReadonlyMap<string, ContainerRules>;

/** Changes some fields of a container's rules. Without `rules`, starts from an empty allow-list. */
export function withExecutables(
  rules: Partial<ContainerRules> | undefined,
  changes: Partial<ExecutableRules>,
): ContainerRules {
  const empty = { allowed: [], otherMountNamespaces: DEFAULT_OTHER_MOUNT_NAMESPACES };
  return { ...rules, executables: { ...empty, ...rules?.executables, ...changes } };
}

function pathText<T>(parse: (text: string, at: readonly PathSegment[]) => Parsed<T>): Check<T> {
  return (input, at, findings) => {
    if (typeof input !== 'string') {
      return report(findings, at, { message: 'the path is not text', expected: 'a path in quotation marks' });
    }
    const parsed = parse(input, at);
    if (parsed.ok) return parsed.value;
    findings.errors.push(...parsed.errors);
    return null;
  };
}

/** One path can be written in two ways, and the API server compares texts. */
function pathSet<T>(item: Check<T>): Check<T[]> {
  const texts = list(item, { max: MAX_PATHS_PER_CONTAINER, key: (_, text) => String(text) });
  return mapped(texts, (paths) => [...new Set(paths)]);
}

export const executablePath: Check<ExecutablePath> = pathText(parseExecutablePath);

/** Below every limit of a pattern, with room for the mark of library entries in the BPF maps. */
const MAX_LIBRARY_BYTES = 240;

function parseLibrary(text: string, at: readonly PathSegment[]): Parsed<ExecutablePath | PathPattern> {
  const path = parseExecutablePath(text, at);
  if (path.ok && executablePathBytes(path.value).length > MAX_LIBRARY_BYTES) {
    const problem = { message: `${quote(text)} is too long`, expected: `at most ${MAX_LIBRARY_BYTES} bytes` };
    return { ok: false, errors: [fieldError(at, problem)] };
  }
  return text.includes('*') ? parsePathPattern(text, at) : path;
}

function withinShapeLimit<T extends ExecutablePath | PathPattern>(set: Check<T[]>): Check<T[]> {
  return (input, at, findings) => {
    const entries = set(input, at, findings);
    const all: readonly (ExecutablePath | PathPattern)[] = entries ?? [];
    const excess = findExcessShape(all.filter(isPattern));
    if (excess === undefined) return entries;
    return report(findings, at, {
      message: `${quote(excess)} adds one shape too many to its directory`,
      expected: `at most ${PATTERN_LIMITS.shapesPerDirectory} different positions of wildcards below one directory`,
      remedy: 'merge some of the patterns',
    });
  };
}

export const allowedPatterns: Check<PathPattern[]> = withinShapeLimit(pathSet(pathText(parsePathPattern)));
export const allowedLibraries: Check<(ExecutablePath | PathPattern)[]> = withinShapeLimit(
  pathSet(pathText(parseLibrary)),
);
const permission = oneOf(['Allow', 'Deny']);

const executables = object(
  {},
  {
    allowed: pathSet(executablePath),
    allowedPatterns,
    otherMountNamespaces: oneOf(OTHER_MOUNT_NAMESPACES),
    foreignRoot: permission,
    drift: permission,
    imageFiles: oneOf(['Listed', 'All']),
    libraries: permission,
    allowedLibraries,
    memoryFiles: permission,
  },
);

export const containerRules: Check<ContainerRules> = mapped(
  object({}, { mode: oneOf(POLICY_MODES), executables }),
  ({ executables: given = {}, ...rules }) => withExecutables(rules, given),
);

export const rulesByContainer: Check<RulesByContainer> = mapOf(dnsLabel, containerRules, {
  max: MAX_CONTAINERS,
});
