import { basename } from 'node:path/posix';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { type CommandOptions, modeOf, outputOf, type RunCommand } from '../cluster/command-context.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import { listExecutables } from '../image/executables.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { withImageReader } from '../image/image-reader.ts';
import { type Draft, policyNameOf, printDrafts } from '../drafts/draft.ts';
import { readManifests } from '../base/manifest-files.ts';
import { defaultPolicyName, findWorkloads, labelOf, titleOf } from '../drafts/manifests.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import {
  type ContainerView,
  createContainerView,
  isOnVolume,
} from '../drafts/exec-analysis/container-view.ts';
import { findStarts } from '../drafts/exec-analysis/find-starts.ts';

const MULTI_CALL = new Set(['busybox', 'toybox']);

/** What a draft allows: what the container starts, a list of the whole image, or `imageFiles: All`. */
type Extent = 'starts' | 'all' | 'image-files';

/** `generate image IMAGE`: prints a policy for the image's default command. */
export const generateForImage: RunCommand = async ({ terminal, flags }, [reference = ''], options) => {
  const { extent, format, settings } = parseDraftOptions(options);
  const container = options.text('container') ?? 'main';
  const warn = (message: string) => terminal.note(escapeUnprintable(`warning: ${message}`));
  await withImageReader(
    parseImageOptions(options, { sources: ['file', 'registry'] }),
    terminal,
    async (reader) => {
      const image = await reader.read(reference);
      const name = options.text('name') ?? policyNameOf(image) ?? container;
      const containers = new Map([[container, draftPaths(createContainerView(image), extent, warn)]]);
      printDrafts(terminal, [{ ...settings, name, namespace: flags.namespace ?? '', containers }], format);
      terminal.note(
        `The policy applies to the container "${container}" of pods with the label ${POLICY_LABEL}: ${name}`,
      );
    },
  );
  return EXIT_OK;
};

/** `generate workload -f FILE`: prints a policy for each workload. Workloads with the same label share one. */
export const generateForWorkloads: RunCommand = async ({ terminal, flags }, _operands, options) => {
  const { extent, format, settings } = parseDraftOptions(options);
  const imageOptions = parseImageOptions(options, { sources: ['registry'] });
  const files = options.texts('filename');
  if (files.length === 0)
    throw new UsageError('generate workload needs --filename FILE', 'use -f - for standard input');
  const workloads = findWorkloads(await readManifests(files));
  if (workloads.length === 0)
    throw new PluginError('the files have no pod and no workload with a pod template');
  const drafts = new Map<string, Draft>();
  await withImageReader(imageOptions, terminal, async (reader) => {
    for (const workload of workloads) {
      const warn = (message: string) =>
        terminal.note(escapeUnprintable(`warning: ${titleOf(workload)}: ${message}`));
      const name = labelOf(workload) || defaultPolicyName(workload);
      const namespace = workload.namespace || (flags.namespace ?? '');
      const draft: Draft = drafts.get(`${namespace}/${name}`) ?? {
        ...settings,
        name,
        namespace,
        containers: new Map(),
      };
      drafts.set(`${namespace}/${name}`, draft);
      for (const source of workload.containers) {
        const view = createContainerView(await reader.read(source.image), source);
        const paths = draftPaths(view, extent, (message) => warn(`container ${source.name}: ${message}`));
        draft.containers.set(source.name, new Map([...paths, ...(draft.containers.get(source.name) ?? [])]));
      }
      if (labelOf(workload) === '') warn(`its pods need the label ${POLICY_LABEL}: ${name}`);
    }
  });
  printDrafts(terminal, [...drafts.values()], format);
  return EXIT_OK;
};

function parseDraftOptions(options: CommandOptions) {
  const [extent = 'starts', other]: readonly Extent[] = (['all', 'image-files'] as const).filter((name) =>
    options.flag(name),
  );
  if (other !== undefined) throw new UsageError('--all and --image-files cannot be combined');
  const settings: Pick<Draft, 'mode' | 'imageFiles'> = {
    mode: modeOf(options) ?? 'monitor',
    imageFiles: extent === 'image-files' ? 'All' : undefined,
  };
  return { extent, settings, format: outputOf(options, ['yaml', 'json']) };
}

/** The paths to allow, each with its source. */
function draftPaths(
  view: ContainerView,
  extent: Extent,
  warn: (message: string) => void,
): ReadonlyMap<string, string> {
  const { starts, failures, warnings } = findStarts(view);
  for (const message of [...failures, ...warnings]) warn(message);
  const rest = extent === 'all' ? listExecutables(view.root).filter((path) => !isOnVolume(view, path)) : [];
  const paths = new Map<string, string>(rest.map((path) => [path, 'image']));
  for (const start of starts) {
    if (extent === 'image-files' && !start.isOnVolume) continue;
    paths.set(start.path, `${start.sources.join('; ')}${start.isOnVolume ? ' (on a volume)' : ''}`);
    if (MULTI_CALL.has(basename(start.path)))
      warn(`allowing ${start.path} allows all of its commands, including its shell`);
  }
  return paths;
}
