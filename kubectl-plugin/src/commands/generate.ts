import { selectPolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { CLUSTER_WORKLOAD_POLICY_KIND, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { EXIT_ERROR, EXIT_OK } from '../base/exit-code.ts';
import { uncheckedPolicy } from '../base/kube-types.ts';
import { type Manifest, readManifests } from '../base/manifest-files.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import {
  type CommandOptions,
  modeOf,
  outputOf,
  readShellOptions,
  type RunCommand,
} from '../cluster/command-context.ts';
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
import {
  findPolicies,
  type PoliciesOfNamespace,
  type ManifestPolicies,
} from '../drafts/manifest-policies.ts';
import {
  defaultPolicyName,
  describeInvalidName,
  findPassedOver,
  findWorkloads,
  labelOf,
  titleOf,
  type ManifestWorkload,
} from '../drafts/manifest-workloads.ts';
import { checkStarts } from '../drafts/start-findings.ts';
import { parseImageOptions } from '../image/image-options.ts';
import { withImageReader, type ImageReader } from '../image/image-reader.ts';
import type { Terminal } from '../base/terminal.ts';
import { printShellPolicies } from './generate-shell-policies.ts';

/**
 * Implements `generate image IMAGE`, which prints a policy for an image. By default, the policy allows the programs
 * that the image's default command starts.
 */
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
 * Implements `generate workload -f FILE`, which prints a policy for each workload in the files. Workloads with the same
 * policy label share one policy. The exit code is 1 if no rules could be generated for a container.
 */
export const generateForWorkloads: RunCommand = async ({ terminal, flags }, _operands, options) => {
  const { extent, format, settings } = parseDraftOptions(options);
  const imageOptions = parseImageOptions(options, { sources: ['registry'] });
  const isRestricting = options.flag('restrict');
  const { deniesShells, records } = readShellOptions(options, ['restrict', 'all', 'image-files']);
  if (isRestricting && extent !== 'starts')
    throw new UsageError(
      `--restrict and --${extent} cannot be combined`,
      'the application could still start the other shells of the image, so pass only one of these options',
    );
  const files = options.texts('filename');
  if (files.length === 0)
    throw new UsageError('generate workload needs --filename FILE', 'use -f - for standard input');
  const manifests = await readManifests(files);
  const workloads = findWorkloads(manifests);
  const policies = findPolicies(manifests.filter(concernsAllPods));
  for (const manifest of findPassedOver(manifests))
    terminal.note(formatNote('skipped', titleOf(manifest), 'this object has no pod template'));
  if (workloads.length === 0)
    throw new PluginError('the files have no pod and no workload with a pod template');

  const defaultNamespace = flags.namespace ?? '';
  if (deniesShells) {
    printShellPolicies(terminal, workloads, {
      mode: settings.mode,
      records,
      format,
      defaultNamespace,
      policies,
    });
    return EXIT_OK;
  }
  const drafter = new WorkloadDrafter(
    { extent, settings, isRestricting, defaultNamespace, policies },
    terminal,
  );
  await withImageReader(imageOptions, terminal, async (reader) => {
    for (const workload of workloads) await drafter.addWorkload(workload, reader);
  });
  if (drafter.drafts.size > 0) printDrafts(terminal, [...drafter.drafts.values()], format);
  for (const error of drafter.errors) terminal.note(error);
  return drafter.errors.length > 0 ? EXIT_ERROR : EXIT_OK;
};

interface DrafterOptions {
  readonly extent: Extent;
  readonly settings: Pick<Draft, 'mode' | 'imageFiles'>;
  readonly isRestricting: boolean;
  readonly defaultNamespace: string;
  /** The cluster policies and namespace-wide policies that the files contain. */
  readonly policies: ManifestPolicies;
}

/** Generates draft policies for several workloads. It prints warnings at once, and collects errors in `errors`. */
class WorkloadDrafter {
  /** The policies generated so far, keyed by `NAMESPACE/POLICY`. */
  readonly drafts = new Map<string, Draft>();
  readonly errors: string[] = [];
  /**
   * The results of analyzing each container's image, keyed by `NAMESPACE/POLICY/CONTAINER`. A key has several results
   * if several workloads share a policy. Results are kept only with `--restrict`, which needs all of them to decide
   * which programs only scripts and probes may start.
   */
  readonly #analyses = new Map<string, readonly Analysis[]>();
  readonly #options: DrafterOptions;
  readonly #terminal: Terminal;

  constructor(options: DrafterOptions, terminal: Terminal) {
    this.#options = options;
    this.#terminal = terminal;
  }

  async addWorkload(workload: ManifestWorkload, reader: ImageReader): Promise<void> {
    const { title, containers } = workload;
    const name = labelOf(workload) || defaultPolicyName(workload);
    const namespace = workload.namespace || this.#options.defaultNamespace;
    const warn = (message: string) => this.#terminal.note(formatNote('warning', title, message));
    const fail = (message: string) => this.errors.push(formatNote('error', title, message));

    if (containers.length === 0) fail('the workload has no containers');
    for (const container of containers) {
      const invalidName = describeInvalidName(container.name);
      if (invalidName !== undefined) {
        fail(invalidName);
        continue;
      }
      try {
        const analysis = await analyzeContainer(reader, container);
        for (const warning of this.#addContainer(namespace, name, container.name, analysis))
          warn(`container ${container.name}: ${warning}`);
      } catch (error) {
        fail(`container ${container.name} was not drafted: ${describeFailure(error)}`);
      }
    }
    if (labelOf(workload) === '' && this.drafts.has(`${namespace}/${name}`))
      warn(`the policy applies only after you give the pod template the label ${POLICY_LABEL}: ${name}`);
  }

  /**
   * Adds an allow-list for `container` to the generated policy called `name`. Returns the warnings to show for that
   * container. If the policy would become invalid, this method throws and leaves the policy unchanged.
   */
  #addContainer(namespace: string, name: string, container: string, analysis: Analysis): readonly string[] {
    const { extent, settings, isRestricting, policies } = this.#options;
    const draftKey = `${namespace}/${name}`;
    const containerKey = `${draftKey}/${container}`;
    const drafted = draftContainer(analysis, extent);
    const analyses = isRestricting ? [...(this.#analyses.get(containerKey) ?? []), analysis] : [];
    const conditions = isRestricting ? draftConditions(analyses) : undefined;
    const previous = this.drafts.get(draftKey) ?? { ...settings, name, namespace, containers: new Map() };
    this.drafts.set(draftKey, validateDraft(addContainer(previous, container, { ...drafted, conditions })));
    this.#analyses.set(containerKey, analyses);
    const objections = findObjections(policies.in(namespace), container, analysis);
    return [...drafted.warnings, ...(conditions?.warnings ?? []), ...objections];
  }
}

function formatNote(level: 'skipped' | 'warning' | 'error', title: string, message: string): string {
  return escapeUnprintable(`${level}: ${title}: ${message}`);
}

function parseDraftOptions(options: CommandOptions) {
  if (options.flag('all') && options.flag('image-files'))
    throw new UsageError('--all and --image-files cannot be combined');
  let extent: Extent = 'starts';
  if (options.flag('all')) extent = 'all';
  if (options.flag('image-files')) extent = 'image-files';
  const settings: Pick<Draft, 'mode' | 'imageFiles'> = {
    mode: modeOf(options) ?? 'monitor',
    imageFiles: extent === 'image-files' ? 'All' : undefined,
  };
  return { extent, settings, format: outputOf(options, ['yaml', 'json']) };
}

/**
 * Returns whether a manifest is a cluster policy, a namespace-wide policy, or a Namespace that a cluster policy can
 * select. Other policies in the files are ignored, because the generated policies replace them.
 */
function concernsAllPods({ kind, data }: Manifest): boolean {
  return (
    kind === 'Namespace' ||
    kind === CLUSTER_WORKLOAD_POLICY_KIND ||
    uncheckedPolicy(data).spec?.binding?.allPods === true
  );
}

/**
 * Returns a warning for each program of the container that a cluster policy or a namespace-wide policy does not allow.
 * The generated policy cannot allow such a program, because an exec must pass every policy.
 */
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
