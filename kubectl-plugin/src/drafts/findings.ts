import { basename } from 'node:path/posix';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { findPattern, type PathPattern, reachesInto } from '@runtime-enforcer/api/paths/path-pattern';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { listExecutables, toImagePath } from '../image/executables.ts';
import { isAtOrBelow, isExecutable, resolvePath, walk } from '../image/file-tree.ts';
import { type ContainerView, isOnVolume } from './exec-analysis/container-view.ts';
import { findStarts } from './exec-analysis/find-starts.ts';

const MAX_CANDIDATES = 5;

/** The result of one check. This is also its JSON form. */
export interface Finding {
  readonly check: 'binding' | 'container' | 'image' | 'start' | 'path';
  readonly status: 'ok' | 'failed' | 'warning' | 'skipped';
  readonly container?: string;
  readonly path?: string;
  readonly message: string;
  /** For a missing path: programs of the same name in the image. */
  readonly candidates?: readonly string[];
}

type Verdict = Pick<Finding, 'status' | 'message' | 'candidates'>;

const ON_VOLUME: Verdict = { status: 'skipped', message: 'is on a volume' };

/** Whether the policy allows what the container's entrypoint, probes and hooks start. */
export function checkStarts(
  spec: WorkloadPolicySpec,
  container: string,
  view: ContainerView,
): readonly Finding[] {
  const { starts, failures, warnings } = findStarts(view);
  return [
    ...failures.map((message): Finding => ({ check: 'start', status: 'failed', container, message })),
    ...starts.map(({ path, sources, isCertain, isOnVolume }): Finding => {
      const { outcome } = decidePath(spec, container, path, { fileState: isOnVolume ? 'Volume' : 'Image' });
      const status = outcome !== 'violation' ? 'ok' : isCertain ? 'failed' : 'warning';
      const text = {
        ok: 'is allowed',
        failed: 'is started and not allowed',
        warning: 'may be started and is not allowed',
      };
      return { check: 'start', status, container, path, message: `${text[status]} (${sources.join('; ')})` };
    }),
    ...warnings.map((message): Finding => ({ check: 'start', status: 'warning', container, message })),
  ];
}

/** Whether each entry of an allow-list names an executable in at least one of the containers that use it. */
export function checkPaths(
  rules: ExecutableRules,
  container: string,
  views: readonly ContainerView[],
): readonly Finding[] {
  return [
    ...rules.allowed.map((path): Finding => ({ check: 'path', container, path, ...judgePath(path, views) })),
    ...(rules.allowedPatterns ?? []).map((path): Finding => ({
      check: 'path',
      container,
      path,
      ...judgePattern(path, views),
    })),
  ];
}

function judgePath(allowed: ExecutablePath, views: readonly ContainerView[]): Verdict {
  const path = toImagePath(allowed);
  if (views.some((view) => isOnVolume(view, path))) return ON_VOLUME;
  const found = views.map(({ root }) => resolvePath(root, path)).filter(({ node }) => node !== undefined);
  if (found.some((file) => file.path === path && isExecutable(file.node)))
    return { status: 'ok', message: 'is in the image' };
  const target = found.find((file) => file.path !== path)?.path;
  if (target !== undefined)
    return {
      status: 'failed',
      message: `leads through a symbolic link; the kernel sees ${target}`,
      candidates: [target],
    };
  const candidates = findNamesakes(path, views);
  const problem = found.length > 0 ? 'is not executable in the image' : 'is not in the image';
  return {
    status: 'failed',
    message: candidates.length > 0 ? `${problem}, which has ${candidates.join(', ')}` : problem,
    candidates,
  };
}

/** The programs of the same name, or else of the same name with another version, such as `python3.13`. */
function findNamesakes(path: string, views: readonly ContainerView[]): readonly string[] {
  const stemOf = (file: string) => basename(file).replace(/[-.\d]{1,32}$/, '');
  const stem = stemOf(path);
  const similar = views.flatMap(({ root }) =>
    walk(root)
      .filter(([file, node]) => (node.kind === 'symlink' || isExecutable(node)) && stemOf(file) === stem)
      .map(([file]) => ({ name: basename(file), ...resolvePath(root, file) }))
      .filter(({ node }) => isExecutable(node))
      .toArray(),
  );
  const same = similar.filter(({ name }) => name === basename(path));
  return [...new Set((same.length > 0 ? same : similar).map((file) => file.path))]
    .sort()
    .slice(0, MAX_CANDIDATES);
}

function judgePattern(pattern: PathPattern, views: readonly ContainerView[]): Verdict {
  if (
    views.some(({ mounts }) =>
      mounts.some((mount) => isAtOrBelow(pattern, mount) || reachesInto(pattern, mount)),
    )
  )
    return ON_VOLUME;
  return views.some(({ root }) =>
    listExecutables(root).some((path) => findPattern([pattern], path) !== undefined),
  )
    ? { status: 'ok', message: 'matches a program of the image' }
    : { status: 'warning', message: 'matches no program of the image' };
}

export function asWarning(finding: Finding): Finding {
  return finding.status === 'failed' ? { ...finding, status: 'warning' } : finding;
}
