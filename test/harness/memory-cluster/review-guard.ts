// `Plan.changes` is optional, so a command can forget it, and would then make its writes without any review. This guard
// fails every test in which a command does that.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { anyPolicyOf, isNamespaced } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { templatePolicy, WORKLOADS } from '../../../kubectl-plugin/src/cluster/workloads.ts';
import { hasWiderRules } from '../../../kubectl-plugin/src/forecast/workload-readiness.ts';
import { NAMESPACE } from '../../../kubectl-plugin/src/testing/run-plugin.ts';

/** plans/checks/review-changes.ts announces each review on this channel. */
const REVIEWS = 'runtime-enforcer:review';

/** Watches one command. It checks that a review came before the write, and not that the review covered that write. */
export class ReviewGuard implements Disposable {
  readonly #api: MemoryApi;
  readonly #unreviewed: string[] = [];
  #isReviewed = false;
  readonly #onReview = (): void => void (this.#isReviewed = true);

  constructor(api: MemoryApi) {
    this.#api = api;
    subscribe(REVIEWS, this.#onReview);
  }

  watch(client: ApiClient): ApiClient {
    const request: ApiClient['request'] = async (given) => {
      const { method = 'GET', path, query } = given;
      if (this.#isReviewed || method === 'GET' || method === 'DELETE' || query?.['dryRun'] !== undefined)
        return await client.request(given);
      const before = method === 'POST' ? undefined : this.#api.get(path);
      const after = await client.request(given);
      if (needsReview(before, after as KubeObject)) this.#unreviewed.push(`${method} ${path}`);
      return after;
    };
    return { stream: (given) => client.stream(given), request };
  }

  /** @throws if the command has written a stricter policy or a binding without a review */
  [Symbol.dispose](): void {
    unsubscribe(REVIEWS, this.#onReview);
    if (this.#unreviewed.length > 0)
      throw new Error(`the plan must declare these writes in "changes": ${this.#unreviewed.join(', ')}`);
  }
}

function needsReview(before: KubeObject | undefined, after: KubeObject): boolean {
  const resource = WORKLOADS.find(({ kind }) => kind === after.kind);
  if (resource !== undefined)
    return (before && templatePolicy(before, resource)) !== templatePolicy(after, resource);
  if (after.kind?.endsWith('WorkloadPolicy') !== true) return false;
  const [earlier, later] = [before && specOf(before), specOf(after)];
  if (!hasProtectMode(later)) return false;
  if (earlier === undefined || (earlier.mode !== 'protect' && later.mode === 'protect')) return true;
  const bindsMore = (['allPods', 'namespaceDefault', 'autoBind'] as const).some(
    (name) => later.binding[name] === true && earlier.binding[name] !== true,
  );
  return bindsMore || countMonitored(later) < countMonitored(earlier) || hasWiderRules(earlier, later);
}

/** A cluster policy is judged by its copy in the namespace of the plugin's context. */
function specOf(object: KubeObject): WorkloadPolicySpec {
  const policy = anyPolicyOf(object);
  return (isNamespaced(policy) ? policy : toPolicyCopy(policy, NAMESPACE)).spec;
}

function countMonitored({ exceptions = [] }: WorkloadPolicySpec): number {
  return exceptions.filter(({ mode, until }) => mode === 'monitor' && until === undefined).length;
}
