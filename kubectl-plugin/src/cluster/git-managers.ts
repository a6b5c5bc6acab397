import { isDeepStrictEqual } from 'node:util';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  POLICY_LABEL,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeInQuotes } from '@runtime-enforcer/api/schema/printable-text';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isKubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored } from '../base/kube-types.ts';
import { indentLine, toVerbatimLines, type Verbatim } from '../base/line.ts';
import { type Terminal, type Warning, writeNote } from '../base/terminal.ts';
import { findApplier, isAppliedByTerraform, isOfHelm3 } from './applied-fields.ts';
import { isFromTemplate, toTemplateLines } from './template-lines.ts';
import { findBuiltInWorkload, templatePolicy } from './workloads.ts';
import type { Connection } from './connection.ts';

/** A tool that applies objects from a repository. It manages an object that has one of its keys or its field manager. */
interface Manager {
  readonly tool: string;
  /** The keys of labels and annotations. */
  readonly keys: readonly string[];
  readonly fieldManager?: string;
  /** A further condition, for a tool whose keys other programs use too. */
  readonly accepts?: (annotations: Readonly<Record<string, string>>) => boolean;
}

/**
 * Rancher's programs share a library that marks the objects which it applies with these keys. The annotation
 * `owner-gvk` names the kind on whose behalf it does so. Fleet sets no such kind, or one of its own.
 */
const OBJECT_SET_KEYS = ['objectset.rio.cattle.io/hash', 'objectset.rio.cattle.io/id'];
const OBJECT_SET_OWNER = 'objectset.rio.cattle.io/owner-gvk';

/** The first match wins. Helm comes last, because most of the other tools can install Helm charts. */
const MANAGERS: readonly Manager[] = [
  {
    tool: 'Argo CD',
    keys: ['argocd.argoproj.io/tracking-id', 'argocd.argoproj.io/instance'],
    fieldManager: 'argocd-controller',
  },
  {
    tool: 'Flux',
    keys: ['kustomize.toolkit.fluxcd.io/name', 'helm.toolkit.fluxcd.io/name'],
    fieldManager: 'kustomize-controller',
  },
  {
    tool: 'Config Sync',
    keys: ['configmanagement.gke.io/managed', 'configsync.gke.io/manager'],
    fieldManager: 'configsync.gke.io',
    accepts: (annotations) => annotations['configmanagement.gke.io/managed'] !== 'disabled',
  },
  {
    tool: 'k3s or RKE2',
    keys: [OBJECT_SET_OWNER],
    accepts: (annotations) => /^k3s\.cattle\.io\/.*Kind=Addon$/.test(annotations[OBJECT_SET_OWNER] ?? ''),
  },
  {
    tool: 'Fleet',
    keys: OBJECT_SET_KEYS,
    accepts: (annotations) => annotations[OBJECT_SET_OWNER]?.startsWith('fleet.cattle.io/') ?? true,
  },
  { tool: 'Helm', keys: ['meta.helm.sh/release-name'], fieldManager: 'helm' },
];

/**
 * These match the keys of the labels and annotations that the tools put on the objects that they manage, and that Velero
 * puts on restored objects.
 */
const MARKS = [
  /^argocd\.argoproj\.io\/(?:tracking-id|instance|installation-id)$/,
  /^(?:kustomize|helm)\.toolkit\.fluxcd\.io\/name(?:space)?$/,
  /^(?:configmanagement|configsync)\.gke\.io\//,
  /^(?:config\.k8s\.io\/owning-inventory|applyset\.kubernetes\.io\/part-of)$/,
  /^objectset\.rio\.cattle\.io\/(?:applied|hash|id|owner-(?:gvk|name|namespace))$/,
  /^(?:meta\.helm\.sh\/.*|helm\.sh\/chart)$/,
  /^velero\.io\/(?:backup|restore)-name$/,
];
/** The annotations that the author of a file may set for Config Sync. It rejects a file with any other key of its own. */
const CONFIG_SYNC_SETTINGS: ReadonlySet<string> = new Set([
  'configmanagement.gke.io/cluster-selector',
  'configmanagement.gke.io/namespace-selector',
  'configsync.gke.io/cluster-name-selector',
  'configsync.gke.io/deletion-propagation-policy',
]);

const POLICY_KINDS: ReadonlySet<string | undefined> = new Set([
  WORKLOAD_POLICY_KIND,
  CLUSTER_WORKLOAD_POLICY_KIND,
]);

/**
 * Returns a connection that warns when a command changes the spec of an object that is managed from git, for example by
 * Argo CD. For an edited policy, the warning prints the file to commit. If `showsChange` is true, the warning prints a
 * diff instead. For a workload's policy from a Helm chart, it prints lines for the chart's template and no file.
 * The connection learns from GET responses which objects are managed from git. So a command gets the warning only if it
 * reads the object before changing it.
 */
export function withGitWarnings(
  connection: Connection,
  terminal: Terminal,
  showsChange: boolean,
): Connection {
  const { client } = connection;
  const managed = new Map<string, Stored>();
  // A command can change an object twice. Each new spec gets a warning, so that the last file printed is complete.
  const warnedSpecs = new Map<string, unknown>();
  const describeWrite = async (before: Stored, response: unknown, spec: unknown): Promise<Warning> => {
    const fate = describeFate(before, spec === undefined ? 'deleted' : 'changed');
    const warning = `${fate}. The change belongs in git`;
    if (spec === undefined) return { warning: `${warning}.` };
    const templateLines = isFromTemplate(before) ? await toTemplateLines(before['spec'], spec) : [];
    if (showsChange) {
      const diff = await describeChange(before['spec'], spec);
      return { warning: `${warning}:`, details: [...diff, ...templateLines].map(indentLine) };
    }
    if (templateLines.length > 0)
      return { warning: `${fate}. The change belongs in the chart:`, details: templateLines.map(indentLine) };
    if (POLICY_KINDS.has(before.kind) && isKubeObject(response))
      return { warning: `${warning}, so commit this file:`, details: await toFileLines(response) };
    return {
      warning: `${warning}${describeBinding(response)}. To see what a command would change before it changes anything, add --dry-run.`,
    };
  };
  const request: ApiClient['request'] = async (given) => {
    const { method = 'GET', path } = given;
    const response = await client.request(given);
    if (method === 'GET') {
      if (isKubeObject(response) && isFromFile(response)) managed.set(path, response);
      return response;
    }
    const before = managed.get(path);
    const after = method === 'DELETE' ? undefined : recordOf(response)['spec'];
    if (before === undefined || isDeepStrictEqual(before['spec'], after)) return response;
    if (warnedSpecs.has(path) && isDeepStrictEqual(warnedSpecs.get(path), after)) return response;
    warnedSpecs.set(path, after);
    writeNote(terminal, await describeWrite(before, response, after));
    return response;
  };
  return { ...connection, client: { ...client, request } };
}

/**
 * Returns the end of a sentence that asks the user to commit a workload's policy label. Returns an empty string if the
 * changed object is not a workload with that label.
 */
function describeBinding(changed: unknown): string {
  if (!isKubeObject(changed)) return '';
  const resource = findBuiltInWorkload(changed.kind ?? '');
  const policy = resource && templatePolicy(changed, resource);
  return policy === undefined ? '' : `, so commit ${describeCommittedLabel(policy)}`;
}

/** Returns a phrase that says what to commit to a repository in order to bind a workload to `policy`. */
export function describeCommittedLabel(policy: string): string {
  return `the label ${POLICY_LABEL}=${policy} in the pod template (or, if you cannot edit that, spec.binding.autoBind in the policy)`;
}

function isFromFile(object: Stored): boolean {
  return (
    findTool(object) !== undefined ||
    isFromTemplate(object) ||
    (POLICY_KINDS.has(object.kind) && findApplier(object) !== undefined)
  );
}

/**
 * Returns a sentence that tells the user whether a tool such as Argo CD or Helm will undo what the plugin just did to
 * the object. Helm 3 usually leaves an edited policy alone, because it writes only the fields that changed in the
 * chart.
 */
function describeFate(object: Stored, write: 'changed' | 'deleted'): string {
  const title = `${object.kind ?? 'object'} ${quote(object.metadata.name)}`;
  const tool = findTool(object);
  if (write === 'changed' && isAppliedByTerraform(object))
    return `Terraform manages ${title}, and "terraform plan" may not notice this change, so the change can stay; "policy diff" shows it`;
  if (tool === undefined)
    return `${title} is applied from a file, and the next apply of that file undoes this change`;
  if (tool === 'Helm' && write === 'changed' && POLICY_KINDS.has(object.kind) && isOfHelm3(object))
    return `Helm manages ${title}, and this change stays until the chart changes that field`;
  return `${tool} manages ${title} and can undo this change`;
}

/** Returns the name of the tool that manages the object, such as "Argo CD" or "Helm", or undefined if there is none. */
export function findTool({
  metadata: { labels, annotations, managedFields = [] },
}: Stored): string | undefined {
  return MANAGERS.find(({ keys, fieldManager, accepts = () => true }) => {
    const hasKey = keys.some((key) => (labels?.[key] ?? annotations?.[key]) !== undefined);
    const hasWritten =
      fieldManager !== undefined && managedFields.some(({ manager }) => manager === fieldManager);
    return (hasKey || hasWritten) && accepts(annotations ?? {});
  })?.tool;
}

/**
 * Returns the lines of the YAML file that the user should commit for a policy. The YAML modules are imported on demand,
 * because many commands load this file and never print YAML.
 */
export async function toFileLines(policy: Stored): Promise<readonly Verbatim[]> {
  const [{ yamlText }, { toExported }] = await Promise.all([
    import('@runtime-enforcer/api/schema/yaml-text'),
    import('./exported-policy.ts'),
  ]);
  // After an edit by the plugin, the policy can have fields whose value is undefined. Converting it to JSON and back
  // removes those fields before the YAML is written.
  const stored = JSON.parse(JSON.stringify(withoutTracking(policy))) as Stored;
  return toVerbatimLines(escapeInQuotes(yamlText(toExported(stored))));
}

/**
 * Returns a copy of the object without the labels and annotations by which a tool such as Argo CD tracks it. If the
 * copy kept them, the tool could reject its file, or mistake the copy for an object that it manages, and delete it.
 * The `helm.sh/hook` annotations are written by the chart's author, so a file that replaces the object's source must
 * keep them. For a copy that is applied elsewhere, set `dropsHooks`.
 */
export function withoutTracking<T extends Stored>(object: T, { dropsHooks = false } = {}): T {
  const isOfArgo = findTool(object) === 'Argo CD';
  const isMark = ([key, value]: readonly [string, string]): boolean => {
    if (key.startsWith('helm.sh/hook')) return dropsHooks;
    if (key === 'app.kubernetes.io/managed-by')
      return value === 'Helm' || value === 'configmanagement.gke.io';
    // Argo CD 2 tracks its objects by this common label.
    if (key === 'app.kubernetes.io/instance') return isOfArgo;
    // Config Sync sets the value `enabled`. An author sets `disabled`, to make Config Sync leave the object alone.
    if (key === 'configmanagement.gke.io/managed') return value !== 'disabled';
    return MARKS.some((mark) => mark.test(key)) && !CONFIG_SYNC_SETTINGS.has(key);
  };
  const kept = (texts: Readonly<Record<string, string>> = {}) =>
    Object.fromEntries(Object.entries(texts).filter((entry) => !isMark(entry)));
  const { labels, annotations } = object.metadata;
  return {
    ...object,
    metadata: { ...object.metadata, labels: kept(labels), annotations: kept(annotations) },
  };
}

/**
 * Returns a diff of two specs as YAML. The modules for that are imported on demand, because many commands load this
 * file and never print a diff.
 */
async function describeChange(before: unknown, after: unknown): Promise<readonly Verbatim[]> {
  const [{ yamlText }, { diffLines }] = await Promise.all([
    import('@runtime-enforcer/api/schema/yaml-text'),
    import('../output/line-diff.ts'),
  ]);
  return diffLines(yamlText({ spec: before }), yamlText({ spec: after }));
}
