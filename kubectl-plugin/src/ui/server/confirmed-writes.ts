// Checks that the page applies the changes that the user saw. A preview records a digest of each write's diff, and the
// real run refuses a write with another digest. The comment on `WriteGuard` names the exceptions.
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { ApiClient, ApiRequest } from '@runtime-enforcer/kube/api-client';
import {
  CLUSTER_WORKLOAD_POLICY_KIND,
  PROMOTE_LABEL,
  TEMPORARY_EXCEPTIONS_KEY,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import {
  type ClusterWorkloadPolicy,
  clusterWorkloadPolicyObject,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { decidePromotion } from '@runtime-enforcer/api/learning/promotion';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isTemporary } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { isKubeObject, type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { diffArrays } from 'diff';
import { PluginError } from '../../base/plugin-error.ts';
import type { DiffLine, Outcome } from './actions.ts';
import { isReviewPath } from '../../cluster/access-reviews.ts';
import { findBuiltInWorkload, templatePolicy } from '../../cluster/workloads.ts';
import {
  clusterPolicyOrOutlineOf,
  policyOrOutlineOf,
  proposalOf,
  PROPOSALS,
  storedManagerOf,
} from '../../cluster/objects.ts';
import { toCopyChange } from '../../plans/policy-copies.ts';
import { recordOf, textOf, textsOf, uncheckedPolicy } from '../../base/kube-types.ts';

/** The number of unchanged lines that a diff shows before and after each change. */
const CONTEXT_LINES = 8;
const NEW_TIME = /(?<=(?:since|until|time)(?:=|: ['"]?))\d{4}-[\d-]+T[\d:]+Z/g;

/**
 * Says whether an action is previewed or applied. `changes` holds the digests of the writes that the user confirmed.
 */
export type ActionPhase =
  | { readonly kind: 'preview' }
  | { readonly kind: 'apply'; readonly changes: readonly unknown[] };

export class StoppedError extends PluginError {
  constructor() {
    super('the action was stopped on request');
  }
}

/**
 * Wraps the API client for one action. During a preview, it turns each write into a dry run. When the action is
 * applied, it refuses each write that the preview did not show, with two exceptions:
 * - An object for which the user has confirmed a write may also get new `managedFields`.
 * - The copy of a cluster policy may get the temporary exceptions that its cluster policy already has.
 *
 * After the signal aborts, every call of the client's `request` fails.
 */
export class WriteGuard {
  /** The guarded client, through which the action must send all its requests. */
  readonly client: ApiClient;
  readonly #inner: ApiClient;
  readonly #phase: ActionPhase;
  readonly #signal: AbortSignal;
  /** The diff of each write. The key is the write's digest, so that a write retried after a conflict appears once. */
  readonly #diffs = new Map<string, { readonly path: string; lines: readonly DiffLine[] }>();
  /** The object that was last read from each API path. A write to that path is compared with this object. */
  readonly #lastRead = new Map<string, unknown>();
  /**
   * The object that each dry-run update returned, by API path. A later read of that path in the same preview returns
   * this object, as if the update had been stored.
   */
  readonly #previewResults = new Map<string, unknown>();
  /** The stored version of each cluster policy that the action has last read or written, by name. */
  readonly #clusterPolicies = new Map<string, KubeObject>();
  readonly #confirmedPaths = new Set<string>();
  readonly #written = new Set<string>();

  constructor(client: ApiClient, phase: ActionPhase, signal: AbortSignal) {
    this.client = { ...client, request: async (request) => await this.#request(request) };
    this.#inner = client;
    this.#phase = phase;
    this.#signal = signal;
  }

  /** Returns the diff and the digests of the writes so far. With several writes, each diff starts with its API path. */
  writes(): Pick<Outcome, 'diff' | 'changes' | 'written'> {
    const shown = [...this.#diffs.values()].filter(({ lines }) => lines.length > 0);
    const diff = shown.flatMap(({ path, lines }): readonly DiffLine[] => {
      if (shown.length === 1) return lines;
      return [{ change: 'skipped', text: `# ${path.replace(/^.*?\/namespaces\//, '')}` }, ...lines];
    });
    return { diff, changes: [...this.#diffs.keys()], written: [...this.#written] };
  }

  async #request(request: ApiRequest): Promise<unknown> {
    const { method = 'GET', path } = request;
    if (this.#signal.aborted) throw new StoppedError();
    if (method === 'GET') return await this.#read(request);
    if (isReviewPath(path)) return await this.#inner.request(request);
    if (this.#isHandover(request))
      return this.#phase.kind === 'preview' ? request.body : await this.#inner.request(request);
    if (this.#phase.kind === 'apply' && this.#isCopyUpdate(request)) return await this.#write(request);

    const lines = diffOfWrite(request, this.#lastRead.get(path));
    const isDeletion = method === 'DELETE';
    // `unprotect namespace` first updates a policy and then deletes it. Only the deletion is worth showing. Its digest
    // leaves out the lines, because the preview does not store the update, and so deletes other lines.
    if (isDeletion) for (const earlier of this.#diffs.values()) if (earlier.path === path) earlier.lines = [];
    const digest = hash(
      'sha256',
      JSON.stringify([method, path, isDeletion || lines.filter(isChanged).map(withoutNewTime)]),
    );
    this.#diffs.set(digest, { path, lines });
    if (this.#phase.kind === 'preview') return await this.#preview(request);
    // The preview did not show this write, so the object has changed since. For example, a proposal can learn a path
    // while the user reads the preview of its promotion.
    if (!this.#phase.changes.includes(digest))
      throw new PluginError(
        'the object has changed since the preview',
        'check the new preview and confirm again',
      );
    this.#confirmedPaths.add(path);
    return await this.#write(request);
  }

  async #write(request: ApiRequest): Promise<unknown> {
    const before = this.#lastRead.get(request.path);
    try {
      const response = await this.#inner.request(request);
      this.#noteClusterPolicy(response);
      this.#written.add(describeWrite(request, before, response));
      return response;
    } catch (error) {
      // Without an answer from the API server, or after an error inside it, the write may still have been stored.
      if (!(error instanceof ApiError) || error.code >= 500)
        this.#written.add(`May have changed ${describeObject(before ?? request.body)}`);
      throw error;
    }
  }

  /**
   * Returns whether a request changes only the `managedFields` of an object that was already written through this
   * client. Such a request leaves the object's content as it is, so the user does not have to confirm it.
   */
  #isHandover({ path, body }: ApiRequest): boolean {
    const before = this.#lastRead.get(path);
    if (!this.#confirmedPaths.has(path) && !this.#previewResults.has(path)) return false;
    if (!isKubeObject(body) || !isKubeObject(before)) return false;
    return isDeepStrictEqual(withoutManagedFields(body), withoutManagedFields(before));
  }

  /**
   * Returns whether a request only gives the copy of a cluster policy the temporary exceptions of that cluster policy.
   * A running controller makes the same write without asking. A preview cannot show that write, because its content
   * depends on how far the controller has got by then.
   */
  #isCopyUpdate({ method, path, body }: ApiRequest): boolean {
    const copy = this.#lastRead.get(path);
    if (method !== 'PUT' || !isKubeObject(copy) || !isKubeObject(body)) return false;
    const source = this.#clusterPolicies.get(storedManagerOf(copy) ?? '');
    const updated = source && toCopyChange(clusterPolicyOrOutlineOf(source))(copy);
    return (
      updated !== undefined && isDeepStrictEqual(withoutManagedFields(body), withoutManagedFields(updated))
    );
  }

  #noteClusterPolicy(response: unknown): void {
    if (isKubeObject(response) && response.kind === CLUSTER_WORKLOAD_POLICY_KIND)
      this.#clusterPolicies.set(response.metadata.name, response);
  }

  async #read(request: ApiRequest): Promise<unknown> {
    const response = this.#previewResults.get(request.path) ?? (await this.#inner.request(request));
    this.#lastRead.set(request.path, response);
    this.#noteClusterPolicy(response);
    return response;
  }

  async #preview(request: ApiRequest): Promise<unknown> {
    // The API server checks each dry run as if the earlier writes of the action had not happened. It would refuse to
    // delete a policy that still applies to pods, and warn that a policy which is yet to be promoted does not exist.
    if (request.method === 'DELETE') return undefined;
    const query = { ...request.query, dryRun: 'All' };
    const response = await this.#inner.request({ ...request, query, ignoresWarnings: true });
    if (request.method === 'PUT') this.#previewResults.set(request.path, response);
    return response;
  }
}

/** Says what a stored write has done, as in "Bound Deployment shop/web to the policy deploy-web". */
function describeWrite({ method }: ApiRequest, before: unknown, after: unknown): string {
  if (method === 'DELETE') return `Deleted ${describeObject(before)}`;
  const title = describeObject(after);
  if (method === 'POST') return `Created ${title}`;
  const { metadata, spec } = uncheckedPolicy(after);
  const { kind } = recordOf(after);
  if (kind === PROPOSALS.kind && metadata?.labels?.[PROMOTE_LABEL] !== undefined) return `Promoted ${title}`;
  const resource = findBuiltInWorkload(textOf(kind));
  const policy = resource && isKubeObject(after) ? templatePolicy(after, resource) : undefined;
  if (policy !== undefined) return `Bound ${title} to the policy ${policy}`;
  if (spec?.mode === uncheckedPolicy(before).spec?.mode) return `Changed ${title}`;
  return `Switched ${title} to ${textOf(spec?.mode)} mode`;
}

function describeObject(json: unknown): string {
  if (!isKubeObject(json)) return 'an object';
  const { namespace, name } = json.metadata;
  return `${json.kind ?? 'the object'} ${namespace === undefined ? name : `${namespace}/${name}`}`;
}

/**
 * Returns what a write changes, as a diff of YAML lines. For a write that promotes a proposal, the diff shows the
 * policy that the controller will create.
 * @param before the version of the object that the write replaces
 */
function diffOfWrite({ method, body }: ApiRequest, before: unknown): readonly DiffLine[] {
  if (method === 'PATCH') {
    const { spec } = uncheckedPolicy(body);
    return compare([], spec === undefined ? annotationLines(before, body) : toLines({ spec }));
  }
  const label = textOf(uncheckedPolicy(body).metadata?.labels?.[PROMOTE_LABEL]);
  const promotion = decidePromotion({ ...recordOf(body), status: undefined }, label);
  if (promotion.action === 'create') return compare([], policyLines(promotion.policy));
  const diff = compare(objectLines(before), objectLines(body));
  return diff.some(isChanged) ? diff : compare([], annotationLines(before, body));
}

/** Removes the start and the end of a new temporary monitor mode from a line, because both move on after the preview. */
function withoutNewTime({ change, text }: DiffLine): DiffLine {
  return { change, text: change === 'added' ? text.replaceAll(NEW_TIME, '') : text };
}

export function isChanged({ change }: DiffLine): boolean {
  return change === 'added' || change === 'removed';
}

/** Returns the YAML lines of the annotations that a write adds or changes, for example to acknowledge a violation. */
function annotationLines(before: unknown, after: unknown): string[] {
  const annotationsOf = (json: unknown) => textsOf(uncheckedPolicy(json).metadata?.annotations);
  const added = [...annotationsOf(after)].filter(([key, value]) => annotationsOf(before).get(key) !== value);
  return added.length === 0 ? [] : toLines({ metadata: { annotations: Object.fromEntries(added) } });
}

/**
 * Returns the YAML lines of a policy for a diff. Of the metadata, only the name, the namespace and the temporary
 * exceptions are included.
 */
function policyLines({ metadata, spec }: WorkloadPolicy): string[] {
  const { name, namespace } = metadata;
  const object = { ...workloadPolicyObject({ metadata, spec }), metadata: { name, namespace } };
  return [...toLines(object), ...temporaryLines(spec.exceptions)];
}

function clusterPolicyLines(policy: ClusterWorkloadPolicy): string[] {
  const object = { ...clusterWorkloadPolicyObject(policy), metadata: { name: policy.metadata.name } };
  return [...toLines(object), ...temporaryLines(policy.spec.exceptions)];
}

/**
 * Returns a policy's temporary exceptions as YAML lines. They are stored in an annotation as one line of JSON, which
 * would be unreadable in a diff.
 */
function temporaryLines(exceptions: readonly PolicyException[] = []): string[] {
  const entries = exceptions.filter(isTemporary).map(({ temporary: _mark, ...entry }) => entry);
  return entries.length === 0 ? [] : toLines({ [TEMPORARY_EXCEPTIONS_KEY]: entries });
}

function objectLines(json: unknown): string[] {
  if (!isKubeObject(json)) return [];
  if (json.kind === WORKLOAD_POLICY_KIND) return policyLines(policyOrOutlineOf(json));
  if (json.kind === CLUSTER_WORKLOAD_POLICY_KIND) return clusterPolicyLines(clusterPolicyOrOutlineOf(json));
  return toLines({ spec: workloadPolicyProposalObject(proposalOf(json))['spec'] });
}

function toLines(data: Readonly<Record<string, unknown>>): string[] {
  return yamlText(data).trimEnd().split('\n');
}

function compare(before: string[], after: string[]): readonly DiffLine[] {
  return diffArrays(before, after).flatMap(({ added, removed, value }): DiffLine[] => {
    let change: DiffLine['change'] = 'same';
    if (added) change = 'added';
    if (removed) change = 'removed';
    const lines = value.map((text): DiffLine => ({ change, text }));
    const skipped = lines.length - 2 * CONTEXT_LINES;
    if (change !== 'same' || skipped < 2) return lines;
    return lines.toSpliced(CONTEXT_LINES, skipped, {
      change: 'skipped',
      text: `… ${skipped} unchanged lines`,
    });
  });
}
