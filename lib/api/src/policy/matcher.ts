import { containerMode, rulesOf } from './binding.ts';
import { type ExecutableRules, imageSettings, isPattern } from '../resources/container-rules.ts';
import { isListed, lookedUpInVolume } from '../paths/dated-directory.ts';
import {
  executablePathBytes,
  executablePathFromBytes,
  MAX_PATH_BYTES,
  type ExecutableKind,
  type ExecutablePath,
} from '../paths/executable-path.ts';
import { isChanged, toFileFacts, type FileFacts } from '../resources/file-state.ts';
import { findPattern, type PathPattern } from '../paths/path-pattern.ts';
import type { ViolationAction, ViolationReason } from '../resources/violation.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';

/** An exec in a container that is bound to a policy. By default, a regular file is an unchanged program of the image. */
export interface ExecAttempt extends FileFacts {
  readonly container: string;
  /** As the kernel resolves it; empty when it could not. */
  readonly path: Uint8Array;
  /** The kernel left kubelet's dated directory out of the path. Absent: it did not. */
  readonly shortened?: boolean;
  readonly kind: ExecutableKind;
  /** Whether the task is in the mount namespace that the container was started in. */
  readonly mountNamespace: 'own' | 'other';
  /** The file is on a mount of the host, and the task is in the container's or the host's mount namespace. */
  readonly foreignRoot?: boolean;
}

export type Decision =
  | { readonly outcome: 'allowed' }
  /** The policy does not name the container and allows unlisted containers. */
  | { readonly outcome: 'unrestricted' }
  /** The exec is in another mount namespace, or of a host file, which the policy does not check. */
  | { readonly outcome: 'unchecked' }
  | { readonly outcome: 'violation'; readonly action: ViolationAction; readonly reason: ViolationReason };

const REASON_BY_KIND = {
  deleted: 'Unlinked',
  memfd: 'Memfd',
  foreignMount: 'ForeignMount',
} as const satisfies Record<Exclude<ExecutableKind, 'file'>, ViolationReason>;

/** Decides an exec exactly like the kernel program. `maxPathBytes` is 508 before Linux 5.11. */
export function decide(
  policy: Pick<WorkloadPolicySpec, 'mode' | 'unlistedContainers' | 'rulesByContainer' | 'defaultRules'>,
  attempt: ExecAttempt,
  maxPathBytes = MAX_PATH_BYTES,
): Decision {
  const rules = rulesOf(policy, attempt.container)?.executables;
  if (rules === undefined && policy.unlistedContainers === 'allow') return { outcome: 'unrestricted' };
  if (attempt.mountNamespace === 'other' && rules?.otherMountNamespaces === 'unchecked') {
    return { outcome: 'unchecked' };
  }
  if (attempt.foreignRoot === true && rules?.foreignRoot === 'Allow') return { outcome: 'unchecked' };
  const reason = isExempt(rules, attempt) ? undefined : violationReason(rules, attempt, maxPathBytes);
  if (reason === undefined) return { outcome: 'allowed' };
  const action = attempt.loadedAs === 'Script' ? 'monitor' : containerMode(policy, attempt.container);
  return { outcome: 'violation', action, reason };
}

/** Like {@link decide}, for the path of a regular file. A dated directory in it is assumed to be a kubelet volume. */
export function decidePath(
  policy: Parameters<typeof decide>[0],
  container: string,
  path: ExecutablePath | undefined,
  {
    mountNamespace = 'own',
    foreignRoot = false,
    kind = 'file',
    ...facts
  }: Partial<Omit<ExecAttempt, 'container' | 'path' | 'shortened'>> = {},
): Decision {
  const bytes = path === undefined ? new Uint8Array() : executablePathBytes(lookedUpInVolume(path).path);
  return decide(policy, {
    container,
    path: bytes,
    shortened: true,
    kind,
    ...toFileFacts(facts),
    mountNamespace,
    foreignRoot,
  });
}

/** Whether an allow-list has this very path, or a pattern that matches it. */
export function isCovered(rules: ExecutableRules | undefined, path: ExecutablePath): boolean {
  return (
    rules !== undefined &&
    (rules.allowed.includes(path) || findPattern(rules.allowedPatterns, path) !== undefined)
  );
}

/** Whether the file may run without being on the allow-list. */
function isExempt(rules: ExecutableRules | undefined, attempt: ExecAttempt): boolean {
  const { path, kind, mountNamespace, foreignRoot = false, loadedAs = 'Program' } = attempt;
  const { fileState = kind === 'file' && !foreignRoot && path[0] === SLASH ? 'Image' : 'Volume' } = attempt;
  const { drift, imageFiles, libraries, memoryFiles } = imageSettings(rules);
  if (loadedAs === 'Program')
    return fileState === 'Image' && imageFiles === 'All' && mountNamespace === 'own';
  if (
    fileState === 'Image' ||
    (fileState === 'Volume' && (mountNamespace === 'other' || loadedAs === 'Script'))
  )
    return true;
  if (loadedAs !== 'Library') return drift === 'Allow';
  if (kind === 'memfd') return memoryFiles === 'Allow';
  if (libraries === 'Allow') return true;
  const entries = rules?.allowedLibraries ?? [];
  const paths = entries.filter((entry): entry is ExecutablePath => !isPattern(entry));
  const hasPath = mountNamespace === 'own' && kind !== 'foreignMount' && !foreignRoot;
  return hasPath && isOnList(paths, entries.filter(isPattern), attempt);
}

function isOnList(
  paths: readonly ExecutablePath[],
  patterns: readonly PathPattern[] | undefined,
  { path, shortened = false }: ExecAttempt,
): boolean {
  if (findPattern(patterns, path) !== undefined) return true;
  const parsed = executablePathFromBytes(path);
  return parsed.ok && isListed(paths, { path: parsed.value, shortened });
}

function violationReason(
  rules: ExecutableRules | undefined,
  attempt: ExecAttempt,
  maxPathBytes: number,
): ViolationReason | undefined {
  const { path, kind, mountNamespace, foreignRoot = false, fileState, loadedAs } = attempt;
  if (mountNamespace === 'other') return 'OtherMountNamespace';
  if (kind !== 'file') return REASON_BY_KIND[kind];
  if (foreignRoot) return 'ForeignMount';
  if (path[0] !== SLASH) return 'Unresolved';
  if (path.length > maxPathBytes) return 'TooLong';
  if (rules === undefined) return 'UnlistedContainer';
  if (isChanged(fileState) && (rules.drift === 'Deny' || loadedAs === 'Library')) return 'Changed';
  if (isOnList(rules.allowed, rules.allowedPatterns, attempt)) return undefined;
  return isChanged(fileState) && rules.imageFiles === 'All' ? 'Changed' : 'Unlisted';
}

const SLASH = 0x2f;
