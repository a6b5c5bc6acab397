import { parseExecutablePath, type ExecutablePath } from '../paths/executable-path.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { isImplicit } from './applied-policies.ts';

/** What is known about the symbolic links in a path. The kernel compares only resolved paths. */
export interface Link {
  /** Violations show that the kernel sees this path instead, so an entry with the given path cannot match. */
  readonly target?: ExecutablePath;
  /** Without a target: what usual images resolve it to, the most likely first. Empty if it is probably no link. */
  readonly possible: readonly ExecutablePath[];
}

/** Images with a merged `/usr` link these directories to their namesakes in it. */
const MERGED = /^\/(?:s?bin|lib|lib64)\//;
/** Programs that are in `/bin` unless the image has a merged `/usr`. */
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
 * Follows the links of a path that a user typed, such as `/bin/sh`, with the paths that the kernel has reported.
 * Without `container`, all containers count. With `podName`, other pods count only under a policy of one workload.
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
  // A `/bin` that is a directory does not prove that `/sbin` and `/lib` are no links.
  const [directory] = MERGED.exec(path) ?? [];
  const mayBeLinked = directory !== undefined && !seen.some((each) => each.startsWith(directory));
  const twin = mayBeLinked ? [`/usr${path}`] : [];
  if (/^(?:\/usr)?\/bin\/sh$/.test(path)) {
    const shells = SHELLS.filter((each) => (MERGED.test(each) ? !isMerged : !isSplit));
    // An image can have bash beside another sh, so a violation of bash proves nothing.
    const shown = shells.find((each) => seen.includes(each) && !each.endsWith('/bash'));
    return toLink(shown, shells);
  }
  const versioned = /\/(?:python|ruby|php|lua)\d?$/.test(path)
    ? seen.find((each) => [path, ...twin].some((one) => isVersionOf(each, one)))
    : undefined;
  const applet = path.startsWith('/bin/') && seen.includes('/bin/busybox') ? ['/bin/busybox'] : [];
  return toLink(versioned ?? twin.find((each) => isMerged || seen.includes(each)), [...twin, ...applet]);
}

/** A sentence without its full stop, for a path that is or may be a link. */
export function describeLink(path: string, { target, possible }: Link): string | undefined {
  if (target !== undefined)
    return `${path} is a link to ${target}, according to the recorded violations, and a rule must name the target of a link`;
  if (possible.length === 0) return undefined;
  return `in many images ${path} is a link to ${possible.slice(0, 2).join(' or ')}, and a rule must name the target of a link; to find the target, run "realpath ${path}" in the container`;
}

/** Such as `python3.11` of `python3`. */
function isVersionOf(path: string, name: string): boolean {
  return path.startsWith(name) && /^[.\d]+$/.test(path.slice(name.length));
}

function toLink(shown: string | undefined, possible: readonly string[]): Link {
  const parse = (text: string) =>
    [parseExecutablePath(text)].flatMap((each) => (each.ok ? [each.value] : []));
  const [target] = parse(shown ?? '');
  return target === undefined ? { possible: possible.flatMap(parse) } : { target, possible: [] };
}
