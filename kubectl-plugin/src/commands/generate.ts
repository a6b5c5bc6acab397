import { selectPolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { CLUSTER_WORKLOAD_POLICY_KIND, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { type Manifest, readManifests } from '../base/manifest-files.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { type CommandOptions, modeOf, outputOf, type RunCommand } from '../cluster/command-context.ts';
import {
  type Analysis,
  analyze,
  analyzeContainer,
  describeFailure,
  draftContainer,
  type Extent,
} from '../drafts/container-draft.ts';
import { addContainer, type Draft, policyNameOf, printDrafts, validateDraft } from '../drafts/draft.ts';
import { draftConditions } from '../drafts/drafted-conditions.ts';
import { createContainerView } from '../drafts/exec-analysis/container-view.ts';
import { findPolicies, type PoliciesOfNamespace } from '../drafts/manifest-policies.ts';
import {
  defaultPolicyName,
  describeInvalidName,
  findPassedOver,
  findWorkloads,
  labelOf,
  titleOf,
} from '../drafts/manifest-workloads.ts';
import { checkStarts } from '../drafts/start-findings.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { withImageReader } from '../image/image-reader.ts';

/** `generate image IMAGE`: prints a policy for the image's default command. */
export const generateForImage: RunCommand = async ({ terminal, flags }, [reference = ''], options) => {
  const { extent, format, settings } = parseDraftOptions(options);
  const container = options.text('container') ?? 'main';
  await withImageReader(
    parseImageOptions(options, { sources: ['file', 'registry'] }),
    terminal,
    async (reader) => {
      const image = await reader.read(reference);
      const name = options.text('name') ?? policyNameOf(image) ?? container;
      const drafted = draftContainer(analyze(createContainerView(image)), extent);
      for (const message of drafted.warnings) terminal.note(escapeUnprintable(`warning: ${message}`));
      const containers = new Map([[container, drafted]]);
      printDrafts(terminal, [{ ...settings, name, namespace: flags.namespace ?? '', containers }], format);
      terminal.note(
        `The policy applies to the container "${container}" of pods with the label ${POLICY_LABEL}: ${name}`,
      );
    },
  );
};

/**
 * `generate workload -f FILE`: prints a policy for each workload. Workloads with the same label share one. Exit code 1
 * if a container was left out.
 */
export const generateForWorkloads: RunCommand = async ({ terminal, flags }, _operands, options) => {
  const { extent, format, settings } = parseDraftOptions(options);
  const imageOptions = parseImageOptions(options, { sources: ['registry'] });
  const isRestricting = options.flag('restrict');
  if (isRestricting && extent !== 'starts')
    throw new UsageError(
      `--restrict and --${extent} cannot be combined`,
      'the other shells of the image would stay open',
    );
  const files = options.texts('filename');
  if (files.length === 0)
    throw new UsageError('generate workload needs --filename FILE', 'use -f - for standard input');
  const manifests = await readManifests(files);
  const workloads = findWorkloads(manifests);
  const policies = findPolicies(manifests.filter(concernsAllPods));
  const note = (level: string, title: string, message: string) =>
    terminal.note(escapeUnprintable(`${level}: ${title}: ${message}`));
  for (const manifest of findPassedOver(manifests))
    note('skipped', titleOf(manifest), 'it has no pod template');
  if (workloads.length === 0)
    throw new PluginError('the files have no pod and no workload with a pod template');

  const drafts = new Map<string, Draft>();
  /** The containers that share each list. */
  const sharing = new Map<string, readonly Analysis[]>();
  const errors: (readonly [title: string, message: string])[] = [];
  await withImageReader(imageOptions, terminal, async (reader) => {
    for (const workload of workloads) {
      const { title, containers } = workload;
      const name = labelOf(workload) || defaultPolicyName(workload);
      const namespace = workload.namespace || (flags.namespace ?? '');
      const key = `${namespace}/${name}`;
      if (containers.length === 0) errors.push([title, 'it has no containers']);
      for (const source of containers) {
        const invalid = describeInvalidName(source.name);
        if (invalid !== undefined) {
          errors.push([title, invalid]);
          continue;
        }
        try {
          const analysis = await analyzeContainer(reader, source);
          const drafted = draftContainer(analysis, extent);
          const previous = drafts.get(key) ?? { ...settings, name, namespace, containers: new Map() };
          const list = `${key}/${source.name}`;
          const analyses = isRestricting ? [...(sharing.get(list) ?? []), analysis] : [];
          const conditions = isRestricting ? draftConditions(analyses) : undefined;
          drafts.set(key, validateDraft(addContainer(previous, source.name, { ...drafted, conditions })));
          sharing.set(list, analyses);
          for (const message of [
            ...drafted.warnings,
            ...(conditions?.warnings ?? []),
            ...findObjections(policies.in(namespace), source.name, analysis),
          ])
            note('warning', title, `container ${source.name}: ${message}`);
        } catch (error) {
          errors.push([title, `container ${source.name} was not drafted: ${describeFailure(error)}`]);
        }
      }
      if (labelOf(workload) === '' && drafts.has(key))
        note('warning', title, `its pods need the label ${POLICY_LABEL}: ${name}`);
    }
  });
  if (drafts.size > 0) printDrafts(terminal, [...drafts.values()], format);
  for (const [title, message] of errors) note('error', title, message);
  return errors.length > 0 ? EXIT_ERROR : EXIT_OK;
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

/** Other policies among the manifests are those that the drafts replace. */
function concernsAllPods({ kind, data }: Manifest): boolean {
  return (
    kind === 'Namespace' ||
    kind === CLUSTER_WORKLOAD_POLICY_KIND ||
    uncheckedPolicy(data).spec?.binding?.allPods === true
  );
}

/** What policies for all pods would stop, whatever the draft allows. */
function findObjections(
  { implicit }: PoliciesOfNamespace,
  container: string,
  analysis: Analysis,
): readonly string[] {
  const { applied } = selectPolicies({ container, labels: new Map() }, undefined, implicit);
  return applied.flatMap(({ policy, rules }) =>
    checkStarts({ container, policies: [{ policy, rules }], ignored: [] }, analysis)
      .filter(({ path, status }) => path !== undefined && status !== 'ok')
      .map(({ path = '', message }) => `under ${titleOf(policy)}, ${path} ${message}`),
  );
}
