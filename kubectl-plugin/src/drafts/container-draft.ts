import { isMultiCall, isShell } from '@runtime-enforcer/api/shell/known-programs';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { PluginError } from '../base/plugin-error.ts';
import { listExecutables } from '../image/executables.ts';
import { resolvePath } from '../image/file-tree.ts';
import type { ImageReader } from '../image/image-reader.ts';
import { type ContainerView, createContainerView, isOnVolume } from './exec-analysis/container-view.ts';
import { findStarts, type Start, type Starts } from './exec-analysis/find-starts.ts';
import { formatGap, type Gap } from './exec-analysis/gap.ts';
import type { WorkloadContainer } from './manifest-workloads.ts';
import { readVolumeImages } from './exec-analysis/volumes.ts';

/** Istio's injector replaces this image. */
const PLACEHOLDER_IMAGE = 'auto';

/** What a draft allows: what the container starts, a list of the whole image, or `imageFiles: All`. */
export type Extent = 'starts' | 'all' | 'image-files';

/** A container's files, and what it starts. */
export interface Analysis extends Starts {
  readonly view: ContainerView;
}

export interface ContainerDraft {
  /** The paths to allow, each with its source. */
  readonly paths: ReadonlyMap<ExecutablePath, string>;
  /** The places where the analysis ends, so that the draft may lack programs. */
  readonly gaps: readonly Gap[];
  /** The gaps as sentences, and other warnings for the reader of the draft. */
  readonly warnings: readonly string[];
}

/** @throws PluginError if the image cannot be read, or a script is nested too deeply */
export async function analyzeContainer(reader: ImageReader, source: WorkloadContainer): Promise<Analysis> {
  const remedy =
    'if an admission webhook sets the image, pass a running pod instead: kubectl get pod NAME -o yaml | kubectl runtime-enforcer … -f -';
  if (source.image === '') throw new PluginError('the container has no image', remedy);
  const image = await reader.read(source.image).catch((cause: unknown) => {
    if (source.image !== PLACEHOLDER_IMAGE) throw cause;
    throw new PluginError(
      `the image name ${quote(source.image)} only stands in for an image that is set later`,
      remedy,
      { cause },
    );
  });
  return analyze(createContainerView(image, source, await readVolumeImages(reader, source)));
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

/** Whether rules allow the programs beyond a gap, whichever they are. */
export function isClosed({ closedBy }: Gap, rules: Partial<ExecutableRules>, view: ContainerView): boolean {
  const isUnchecked = rules.otherMountNamespaces === 'unchecked';
  if (closedBy === 'otherMountNamespaces') return isUnchecked;
  if (closedBy === 'foreignRoot') return isUnchecked || rules.foreignRoot === 'Allow';
  // No manifest can show what an init container leaves. Such a program starts its neighbours, or those of the image.
  if (closedBy === 'initFiles' && rules.initFiles !== 'Allow') return false;
  if (closedBy === undefined || hasProgramsOnVolumes(view)) return false;
  // An unknown program behind the gap may start a restricted program, which the conditions would deny.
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

/** Such as `entrypoint, /start.sh:4 (changed at /start.sh:2)`. */
function describeSources({ sources, mount, change }: Start): string {
  const text = sources.join('; ');
  if (mount) return `${text} (on a volume)`;
  if (change === undefined) return text;
  return `${text} (${change.fileState === 'Created' ? 'created' : 'changed'} at ${change.place})`;
}

/** An error of one container, as one line. Rethrows what is not a PluginError. */
export function describeFailure(error: unknown): string {
  if (!(error instanceof PluginError)) throw error;
  return error.remedy === undefined ? error.message : `${error.message}; ${error.remedy}`;
}
