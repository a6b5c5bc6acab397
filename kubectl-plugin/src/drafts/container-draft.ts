import { isMultiCall, isShell } from '@runtime-enforcer/api/shell/known-programs';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { toPlainText } from '../base/line.ts';
import { PluginError } from '../base/plugin-error.ts';
import { listExecutables } from '../image/executables.ts';
import { resolvePath } from '../image/file-tree.ts';
import type { ImageReader } from '../image/image-reader.ts';
import { type ContainerView, createContainerView, isOnVolume } from './exec-analysis/container-view.ts';
import { findStarts, type Start, type Starts } from './exec-analysis/find-starts.ts';
import { formatGap, type Gap } from './exec-analysis/gap.ts';
import type { WorkloadContainer } from './manifest-workloads.ts';
import { findPodPlatform } from './pod-platform.ts';
import { readVolumeImages } from './exec-analysis/volumes.ts';

/** The image name in manifests whose real image is set later by Istio's sidecar injector. */
const PLACEHOLDER_IMAGE = 'auto';

/**
 * Selects what a generated policy allows: only the programs that the container starts (`starts`), every executable of
 * the image, listed by path (`all`), or the files of the image through `imageFiles: All` (`image-files`).
 */
export type Extent = 'starts' | 'all' | 'image-files';

/** The result of analyzing a container's image: the container's files, and the programs that it starts. */
export interface Analysis extends Starts {
  readonly view: ContainerView;
}

export interface ContainerDraft {
  /** The paths to allow, each with a note on where it was found, such as `entrypoint, /start.sh:4`. */
  readonly paths: ReadonlyMap<ExecutablePath, string>;
  /**
   * The commands that cannot start with this image, and those that the analysis of the image could not follow, such as
   * a program whose name is known only at run time. The allow-list may lack programs that these commands start.
   */
  readonly gaps: readonly Gap[];
  /** The warnings to show to the user, which include one sentence for each item of `gaps`. */
  readonly warnings: readonly string[];
}

/**
 * Reads the image of a container, and finds the programs that the container starts, without running it. If the pod
 * asks for one architecture, the image is read for that architecture.
 * @throws PluginError if the image cannot be read, or a script is nested too deeply
 */
export async function analyzeContainer(reader: ImageReader, source: WorkloadContainer): Promise<Analysis> {
  const remedy =
    'if an admission webhook sets the image, pass a running pod instead: kubectl get pod NAME -o yaml | kubectl runtime-enforcer … -f -';
  if (source.image === '') throw new PluginError('the container has no image', remedy);
  const platform = findPodPlatform(source.podSpec);
  const image = await reader.read(source.image, platform).catch((cause: unknown) => {
    if (source.image !== PLACEHOLDER_IMAGE) throw cause;
    throw new PluginError(
      `the image name ${quote(source.image)} only stands in for an image that is set later`,
      remedy,
      { cause },
    );
  });
  return analyze(createContainerView(image, source, await readVolumeImages(reader, source, platform)));
}

export function analyze(view: ContainerView): Analysis {
  return { view, ...findStarts(view) };
}

export function draftContainer({ view, starts, failures, gaps }: Analysis, extent: Extent): ContainerDraft {
  const hasImageFiles = extent === 'image-files';
  const rest = extent === 'all' ? listExecutables(view.root).filter((path) => !isOnVolume(view, path)) : [];
  const listed = starts.filter(({ mount, change }) => !hasImageFiles || (mount ?? change) !== undefined);
  const open = gaps.filter((gap) => !isClosed(gap, extent === 'starts' ? {} : { imageFiles: 'All' }, view));
  const notes = listed.flatMap(({ path, change }) => {
    if (isMultiCall(path) && isShell(path))
      return `${path} contains many commands in one file, so allowing it allows all of its commands, including its shell`;
    if (!hasImageFiles || change?.fileState !== 'Modified') return [];
    return `${change.place}: this command changes ${path}. A changed file must be on the allow-list, and drift: Deny denies it even then. Make this change when you build the image instead`;
  });
  return {
    paths: new Map([
      ...rest.map((path) => [path, 'image'] as const),
      ...listed.map((start) => [start.path, describeSources(start)] as const),
    ]),
    gaps: [...failures, ...open],
    warnings: [...failures.map(formatGap), ...open.map(formatGap), ...notes],
  };
}

/**
 * Returns whether a warning that the analysis of an image may have missed programs can be dropped. That is the case if
 * `rules` allow all those programs anyway. For example, the analysis cannot tell which programs a process supervisor
 * starts, but `imageFiles: All` allows every program of the image.
 */
export function isClosed({ closedBy }: Gap, rules: Partial<ExecutableRules>, view: ContainerView): boolean {
  const isUnchecked = rules.otherMountNamespaces === 'unchecked';
  if (closedBy === 'otherMountNamespaces') return isUnchecked;
  if (closedBy === 'foreignRoot') return isUnchecked || rules.foreignRoot === 'Allow';
  // `initFiles` here means that the container starts a program which an init container put on a volume, so the program
  // could not be analyzed. Assume that it starts only files of that volume and files of the image. The policy must
  // allow both: the volume's files are checked here, and the image's files below.
  if (closedBy === 'initFiles' && rules.initFiles !== 'Allow') return false;
  if (closedBy === undefined || hasProgramsOnVolumes(view)) return false;
  // Keep the warning if the policy uses `allowedInScripts`. Only certain callers may start the programs in that list,
  // so an exec that the analysis missed could still be denied.
  if (isEnabled(rules, 'allowedInScripts')) return false;
  const allowed = new Set(rules.allowed);
  return (
    rules.imageFiles === 'All' ||
    (allowed.size > 0 && listExecutables(view.root).every((path) => allowed.has(path)))
  );
}

function hasProgramsOnVolumes({ root, mounts }: ContainerView): boolean {
  return mounts.some(({ path }) => {
    const { node } = resolvePath(root, path);
    return node?.kind === 'directory' ? listExecutables(node).length > 0 : node?.hasExecuteBit === true;
  });
}

/** Describes where a program is started, such as `entrypoint, /start.sh:4 (changed at /start.sh:2)`. */
function describeSources({ sources, mount, change }: Start): string {
  const text = sources.join('; ');
  if (mount) return `${text} (on a volume)`;
  if (change === undefined) return text;
  return `${text} (${change.fileState === 'Created' ? 'created' : 'changed'} at ${change.place})`;
}

/** Formats a PluginError and its remedy as one line. Rethrows any other error. */
export function describeFailure(error: unknown): string {
  if (!(error instanceof PluginError)) throw error;
  return error.remedy === undefined ? error.message : `${error.message}; ${toPlainText(error.remedy)}`;
}
