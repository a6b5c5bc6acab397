// Builds the notes that a command prints about the exceptions that it adds or removes: which containers they cover, and
// what stays allowed without them.
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { containsScope, settingsIn } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { prose } from '../../base/prose.ts';
import { type Command, plugin, toNamespaceWords } from '../../base/command.ts';
import { findImageReason, IMAGE_REASONS, type WorkloadOrigin } from '../../evidence/narrow-scope.ts';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { type Settings, splitSettings, hasNoSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { formatSettings } from '@runtime-enforcer/api/policy/setting-texts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { describeEnd } from '../../base/duration.ts';
import { counted } from '../../output/named.ts';
import {
  type CheckedContainer,
  type ExceptionHolder,
  fetchCheckedContainers,
  findCovered,
} from '../../model/exception-coverage.ts';
import { remedyCommand } from '../../views/advice/violation-remedies.ts';
import type { Note } from '../../base/terminal.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { readOrigins } from '../../model/namespace-reader.ts';

/**
 * Describes which containers each new exception covers at present. If the user may list pods and policies, it warns if
 * an exception matches no container, unless it names an existing workload that has no pods now. All exceptions must
 * name the same namespace, or all must name no namespace.
 */
export async function describeCoverage(
  client: ApiClient,
  holder: ExceptionHolder,
  exceptions: readonly PolicyException[],
): Promise<Note[]> {
  const [first] = exceptions;
  if (first === undefined) return [];
  const containers = await fetchCheckedContainers(client, first.namespace);
  const lines: Note[] = [];
  for (const exception of exceptions) {
    const { namespace, workload, image, until } = exception;
    const covered = containers && findCovered(containers, holder, exception);
    const end = until === undefined ? '' : `, until ${describeEnd(until, clusterNowMs())}`;
    const count =
      covered === undefined ? '' : `. At present, it applies to ${counted(covered.length, 'container')}`;
    const narrower =
      (workload ?? image) === undefined
        ? '. To limit an exception to fewer containers, use --workload or --image'
        : '';
    const coverage = `The exception covers ${describeScope(exception)}${end}${count}`;
    lines.push({ text: `${coverage}${narrower}.`, onPage: `${coverage}.` });
    if (covered?.length === 0 && !(await fitsTemplate(client, exception))) {
      const list = plugin`workloads ${toNamespaceWords(namespace)}`;
      const names =
        image === undefined
          ? 'Check the names of the workload and the container'
          : 'Write the image as it appears in the pod spec. To list the workloads';
      lines.push({ warning: prose`this exception matches no existing container. ${names}: ${list}` });
    }
    if (covered?.[0] !== undefined) lines.push(...(await offerImage(client, exception, covered[0])));
  }
  return lines;
}

async function readOrigin(
  client: ApiClient,
  namespace: string,
  workload: WorkloadReference,
): Promise<WorkloadOrigin> {
  return (await readOrigins(client, namespace, [workload])).originOf(workload);
}

/**
 * Returns whether the exception names an existing workload and container, even if the workload has no pods, like an
 * idle CronJob. Returns false if the exception names an image, or names no namespace.
 */
async function fitsTemplate(
  client: ApiClient,
  { namespace, workload, image, container }: PolicyException,
): Promise<boolean> {
  if (namespace === undefined || workload === undefined || image !== undefined) return false;
  const origin = await readOrigin(client, namespace, workload);
  return (
    origin.containers !== undefined && (container === undefined || origin.containers.includes(container))
  );
}

/**
 * Suggests that an exception name the image (`--image`) instead of the workload (`--workload`), if there is a reason
 * for that. For example, an exception for a workload stops matching when the workload's name changes.
 */
async function offerImage(
  client: ApiClient,
  { namespace, workload, image, container }: PolicyException,
  example: CheckedContainer,
): Promise<Note[]> {
  if (namespace === undefined || workload === undefined || image !== undefined || !example.image) return [];
  const origin = await readOrigin(client, namespace, workload);
  const reason = findImageReason(origin, container ?? origin.containers?.[0] ?? '') ?? 'none';
  if (reason === 'none') return [];
  const option = `--image ${repositoryOf(example.image)}`;
  return [
    {
      text: `For container ${example.container}, consider ${option} instead of --workload, because ${IMAGE_REASONS[reason]}.`,
      onPage: `For container ${example.container}, consider an exception for its image instead, because ${IMAGE_REASONS[reason]}. The command "policy allow" can add such an exception.`,
    },
  ];
}

/** A policy and its exceptions as they will be after a change. */
export interface ChangedPolicy {
  /** The WorkloadPolicy as the nodes will load it. For a cluster policy, this is its copy in one namespace. */
  readonly policy: WorkloadPolicy;
  /**
   * The stored exceptions of the policy. For a cluster policy, these are the exceptions that apply to the copy in
   * `policy`. An exception without a namespace applies in all namespaces.
   */
  readonly exceptions: readonly PolicyException[];
}

/**
 * Returns the paths and other rules of `exception` that apply to its containers at the time `atMs`, wherever they come
 * from. For example, a path is returned even after `exception` has ended, if another exception allows it too.
 */
export function settingsInForce(
  { policy }: ChangedPolicy,
  exception: PolicyException,
  atMs: number,
): Settings {
  const { container = OTHER_CONTAINERS, image, workload } = exception;
  const subject = { container, image, workload };
  return splitSettings(settingsIn(exception), resolveRules(policy.spec, subject, atMs).executables).common;
}

/** Describes a second exception that also contains a path or another rule which the user wants to remove. */
export interface OtherException {
  readonly text: string;
  /** The command that removes those settings from the further exception. */
  readonly command: Command;
}

/**
 * Finds the exceptions that contain one of the same paths or other rules as `wanted`, and that may apply to one of the
 * same containers. Exceptions that have ended by the time `atMs` are skipped.
 */
export function findOtherExceptions(
  changed: ChangedPolicy,
  wanted: PolicyException,
  atMs: number,
): OtherException[] {
  const grants: OtherException[] = [];
  for (const other of changed.exceptions) {
    const { common } = splitSettings(settingsIn(other), wanted.executables);
    if (hasNoSettings(common) || hasEnded(other, atMs) || !mayOverlap(other, wanted)) continue;
    const grant = remedyCommand(changed.policy, other.container ?? OTHER_CONTAINERS, common, other);
    grants.push({
      text: `the exception for ${describeScope(other)} contains ${formatSettings(common)}`,
      command: grant.with(...(other.namespace === undefined ? ['-A'] : []), '--for', '0'),
    });
  }
  return grants;
}

/** Returns whether two exceptions can cover the same container, as one for an image and one for a workload can. */
export function mayOverlap(one: PolicyException, other: PolicyException): boolean {
  return containsScope(one, { ...one, ...other }) && containsScope(other, { ...other, ...one });
}
