import { parseExecutablePath, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';

/** What is known about the symbolic links in a path. The kernel compares only resolved paths. */
export interface Link {
  /**
   * The path to which the link resolves, if a recorded violation reveals it. A policy must list this path, because the
   * kernel compares only resolved paths.
   */
  readonly target?: ExecutablePath;
  /**
   * If `target` is unknown, the paths to which the link resolves in common images, the most likely first. Empty if the
   * path is probably not a link.
   */
  readonly possible: readonly ExecutablePath[];
}

/** Matches paths below `/bin`, `/sbin`, `/lib` and `/lib64`, which are links into `/usr` in many images. */
const MERGED = /^\/(?:s?bin|lib|lib64)\//;
/** Matches programs that are usually in `/usr/bin` only if `/bin` is a link to `/usr/bin`. */
const MOVED = /^\/usr\/bin\/(?:[bd]ash|cat|cp|date|echo|grep|ls|mkdir|mv|rm|sed|tar|uname)$/;
const SHELLS = [
  '/usr/bin/dash',
  '/bin/busybox',
  '/bin/dash',
  '/usr/bin/busybox',
  '/usr/bin/bash',
  '/bin/bash',
];

/** The active and the acknowledged violations of a policy. */
export function recordsOf({ status }: WorkloadPolicy): readonly ViolationRecord[] {
  const acknowledged = status?.acknowledgedViolations.map(({ violation }) => violation);
  return [...(status?.violations ?? []), ...(acknowledged ?? [])];
}

/**
 * Guesses whether a path that a user typed, such as `/bin/sh`, is a symbolic link. The evidence is the paths in the
 * policies' violations, which the kernel has already resolved. If `container` is given, only its violations are used.
 * `podName` does the same for one pod in a namespace-wide policy, whose other pods may run unrelated images.
 */
export function followLink(
  path: string,
  policies: readonly WorkloadPolicy[],
  { container, podName }: { readonly container?: string | undefined; readonly podName?: string } = {},
): Link {
  const seen = policies
    .flatMap((policy) =>
      recordsOf(policy).filter((each) => (podName ?? each.podName) === each.podName || !isImplicit(policy)),
    )
    .filter((each) => (container ?? each.containerName) === each.containerName)
    .filter(({ foreignRoot, reason }) => foreignRoot !== true && reason !== 'OtherMountNamespace')
    .flatMap(({ executablePath, caller = '' }) => [executablePath, caller]);
  if (seen.includes(path)) return { possible: [] };
  const isSplit = seen.some((each) => MERGED.test(each));
  const isMerged = !isSplit && seen.some((each) => MOVED.test(each));
  // Find out whether the path's top directory, such as `/sbin`, may be a link into `/usr`. Each directory needs its own
  // check, because `/sbin` and `/lib` can be links even where `/bin` is a real directory.
  const [directory] = MERGED.exec(path) ?? [];
  const mayBeLinked = directory !== undefined && !seen.some((each) => each.startsWith(directory));
  const twin = mayBeLinked ? [`/usr${path}`] : [];
  if (/^(?:\/usr)?\/bin\/sh$/.test(path)) {
    const shells = SHELLS.filter((each) => (MERGED.test(each) ? !isMerged : !isSplit));
    // Assume that `sh` links to a shell that appears in a violation. Ignore bash, because many images contain bash
    // although their `sh` links to another shell.
    const shown = shells.find((each) => seen.includes(each) && !each.endsWith('/bash'));
    return toLink(shown, shells);
  }
  const versioned = /\/(?:python|ruby|php|lua)\d?$/.test(path)
    ? seen.find((each) => [path, ...twin].some((one) => isVersionOf(each, one)))
    : undefined;
  const applet = path.startsWith('/bin/') && seen.includes('/bin/busybox') ? ['/bin/busybox'] : [];
  return toLink(versioned ?? twin.find((each) => isMerged || seen.includes(each)), [...twin, ...applet]);
}

/** Explains that a path is or may be a link, as a sentence without a full stop. Returns undefined for other paths. */
export function describeLink(path: string, { target, possible }: Link): string | undefined {
  if (target !== undefined)
    return `${path} is a link to ${target}, according to the recorded violations, and a rule must name the target of a link`;
  if (possible.length === 0) return undefined;
  return `in many images ${path} is a link to ${possible.slice(0, 2).join(' or ')}, and a rule must name the target of a link; to find the target, run "realpath ${path}" in the container`;
}

/** Whether `path` is `name` followed by a version, as `python3.11` is for `python3`. */
function isVersionOf(path: string, name: string): boolean {
  return path.startsWith(name) && /^[.\d]+$/.test(path.slice(name.length));
}

function toLink(shown: string | undefined, possible: readonly string[]): Link {
  const parse = (text: string) =>
    [parseExecutablePath(text)].flatMap((each) => (each.ok ? [each.value] : []));
  const [target] = parse(shown ?? '');
  return target === undefined ? { possible: possible.flatMap(parse) } : { target, possible: [] };
}
