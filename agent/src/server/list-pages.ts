// Splits the answers to the gRPC calls that list policies, bindings and pods into pages.

import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import type {
  PolicyListPage,
  PolicyListRequest,
  BindingListPage,
  BindingListRequest,
  PodListPage,
  PodListRequest,
} from '@runtime-enforcer/rpc/observer-service';
import { fillPage, encodedBytesAtMost } from '@runtime-enforcer/rpc/page-size';
import type { ReportedBinding, ReportedContainer, ReportedPod } from '@runtime-enforcer/rpc/reported';
import { InvalidRequestError } from '@runtime-enforcer/rpc/rpc-server';
import { enforcedForAllPods, isOwnRole, ownPolicy, type BoundContainer } from '../base/bound-container.ts';
import type { PolicyState } from '../policies/policy-state.ts';
import { toReportedPolicy } from './policy-report.ts';

const INVALID_TOKEN = 'page_token is invalid: send next_page_token of the previous page, or no token';

/**
 * Decodes a page token into the sort key of the previous page's last item. Returns undefined for the first page.
 * @throws InvalidRequestError if the token is invalid
 */
function tokenParts(token: string, length: number): readonly string[] | undefined {
  if (token === '') return undefined;
  const sortKey = tryParseJson(token);
  if (
    Array.isArray(sortKey) &&
    sortKey.length === length &&
    sortKey.every((part) => typeof part === 'string')
  )
    return sortKey;
  throw new InvalidRequestError(INVALID_TOKEN);
}

/** Returns the requested page of policies, sorted by `namespace/name`. */
export function policyPage(
  states: ReadonlyMap<string, PolicyState>,
  { pageToken }: PolicyListRequest,
): PolicyListPage {
  const [after = ''] = tokenParts(pageToken, 1) ?? [];
  const remaining = Array.from(states)
    .filter(([key]) => key > after)
    .sort(([one], [other]) => (one < other ? -1 : 1));
  const { page, full } = fillPage(remaining, ([key, state]) => [key, toReportedPolicy(state)] as const);
  const last = full ? page.at(-1)?.[0] : undefined;
  return { policies: new Map(page), nextPageToken: last === undefined ? '' : JSON.stringify([last]) };
}

const NUMBER = /^[0-9]{1,20}$/;

/**
 * Returns the requested page of the kernel's container bindings. `bindings` must be sorted by `cgroupId` and `slot`.
 */
export function bindingPage(
  bindings: readonly ReportedBinding[],
  { pageToken }: BindingListRequest,
): BindingListPage {
  const after = parseBindingToken(pageToken);
  const remaining = bindings.filter(
    ({ cgroupId, slot }) =>
      after === undefined || cgroupId > after.cgroupId || (cgroupId === after.cgroupId && slot > after.slot),
  );
  const { page, full } = fillPage(remaining, (binding) => binding);
  const last = full ? page.at(-1) : undefined;
  return {
    bindings: page,
    nextPageToken: last === undefined ? '' : JSON.stringify([String(last.cgroupId), String(last.slot)]),
  };
}

/** Decodes the page token of a list of bindings. Throws an InvalidRequestError if the token is invalid. */
function parseBindingToken(token: string): { readonly cgroupId: bigint; readonly slot: number } | undefined {
  const parts = tokenParts(token, 2);
  if (parts === undefined) return undefined;
  const [cgroupId = '', slot = ''] = parts;
  if (NUMBER.test(cgroupId) && NUMBER.test(slot)) return { cgroupId: BigInt(cgroupId), slot: Number(slot) };
  throw new InvalidRequestError(INVALID_TOKEN);
}

/** The maximum size of the labels that are reported for one pod. Further labels are left out. */
const MAX_LABEL_BYTES = 64 * 1024;
const MAX_CONTAINERS = 1_000;

/** Returns the requested page of pods, sorted by namespace, name and uid. */
export function podPage(
  containers: Iterable<BoundContainer>,
  presentCgroupId: (container: BoundContainer) => bigint,
  request: PodListRequest,
): PodListPage {
  const after = tokenParts(request.pageToken, 3);
  const reportedContainer = (container: BoundContainer) =>
    toReportedContainer(container, presentCgroupId(container));
  const pods = podsOf(containers, request)
    .map((own) => ({ own, sortKey: toSortKey(own) }))
    .filter(({ sortKey }) => after === undefined || compare(sortKey, after) > 0)
    .sort((one, other) => compare(one.sortKey, other.sortKey));
  const { page, full } = fillPage(pods, ({ own }) => podOf(own, reportedContainer));
  const last = full ? pods[page.length - 1]?.sortKey : undefined;
  return { pods: page, nextPageToken: last === undefined ? '' : JSON.stringify(last) };
}

/** The containers of one pod. */
type PodContainers = [BoundContainer, ...BoundContainer[]];

function podsOf(containers: Iterable<BoundContainer>, wanted: PodListRequest): PodContainers[] {
  const byUid = new Map<string, PodContainers>();
  for (const container of containers) {
    if (wanted.namespace !== '' && container.namespace !== wanted.namespace) continue;
    if (wanted.podName !== '' && container.podName !== wanted.podName) continue;
    const known = byUid.get(container.podUid);
    if (known === undefined) byUid.set(container.podUid, [container]);
    else known.push(container);
  }
  return [...byUid.values()];
}

function toSortKey([{ namespace, podName, podUid }]: PodContainers): readonly string[] {
  return [namespace, podName, podUid];
}

function podOf(
  containers: PodContainers,
  reportedContainer: (container: BoundContainer) => ReportedContainer,
): ReportedPod {
  const [{ podUid, podName, namespace, workload, labels }] = containers;
  const shownLabels = boundedLabels(labels);
  const shown = containers.slice(0, MAX_CONTAINERS).map(reportedContainer);
  return {
    uid: podUid,
    name: podName,
    namespace,
    workloadName: workload.name,
    workloadKind: workload.kind,
    labels: shownLabels,
    containers: shown,
    omitted: labels.size - shownLabels.size + containers.length - shown.length,
  };
}

function boundedLabels(labels: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const shown = new Map<string, string>();
  let bytes = 0;
  for (const [key, value] of labels) {
    bytes += encodedBytesAtMost(key) + encodedBytesAtMost(value);
    if (bytes > MAX_LABEL_BYTES) break;
    shown.set(key, value);
  }
  return shown;
}

function toReportedContainer(container: BoundContainer, presentCgroupId: bigint): ReportedContainer {
  const { containerId, containerName, cgroupId, state, image, pid } = container;
  const { generation, mountNamespace, policyId } = container;
  // `slot` is the value that the BPF map `cgroups` holds for this container, and the debugger compares the two. If the
  // container's cgroup is unknown, the container is bound only by its mount namespace, and is not in that map. Report 0
  // in that case, which means "no entry".
  const slot = cgroupId === 0n ? 0 : container.slot;
  return {
    id: containerId,
    name: containerName,
    cgroupId,
    state,
    policyName: ownPolicy(container) ?? '',
    listed: container.policies.some(({ role, listed }) => isOwnRole(role) && listed),
    image,
    pid,
    slot,
    generation,
    mountNamespace,
    policyId,
    presentCgroupId,
    allPodsPolicies: enforcedForAllPods(container).map((each) => ({
      policyName: each.key,
      slot: each.slot,
      generation: each.generation,
      policyId: each.policyId,
    })),
  };
}

/**
 * Compares two sort keys part by part. Strings are compared by code units, so the order does not depend on the locale.
 */
function compare(one: readonly string[], other: readonly string[]): number {
  for (const [index, text] of one.entries()) {
    const against = other[index] ?? '';
    if (text !== against) return text < against ? -1 : 1;
  }
  return 0;
}
