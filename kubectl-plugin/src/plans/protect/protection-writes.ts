// What `protect cluster` and `protect namespace` share: the request, the state of a namespace, and the writes of a draft.
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasNoSettings, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Note } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  listObjects,
  type ObjectHandle,
  POLICIES,
  withSpec,
  policyOrOutlineOf,
} from '../../cluster/objects.ts';
import type { ClusterRequest } from '../../rules/cluster-trial.ts';
import { listWorkloads, type NamespaceWorkloads } from '../../views/workload-pods.ts';
import type { InitFilesObstacle } from './init-files.ts';
import { pluginPrefix } from '../../base/programs.ts';
import { reporting, type Wait, type Write } from '../plan.ts';
import { describeUnknownDenials, type PreviewTarget } from './protection-preview.ts';
import type { ReadyAfter, Round } from './protection-round.ts';

const PAST_TENSES = { create: 'created', update: 'updated', convert: 'converted' } as const;

export const NOTHING_DENIED = 'Monitor mode denies nothing yet: it only reports violations.';

export interface Protection extends ClusterRequest {
  /** Writes the exceptions of the applications that were seen to start a shell, without asking. */
  readonly allowsLearned?: boolean;
  /** Turns namespace defaults into policies for all pods without asking. */
  readonly converts: boolean;
  /** Protects only the workloads that are ready after this time of observation. */
  readonly readyAfter?: ReadyAfter | undefined;
  /** Prints the policies in place of all reports. Nothing is awaited then. */
  readonly show?: ((objects: readonly KubeObject[]) => void) | undefined;
}

export interface NamespaceState extends NamespaceWorkloads {
  readonly name: string;
  /** The policies as they are stored, including those that cannot be parsed. */
  readonly objects: readonly KubeObject[];
  readonly policies: readonly WorkloadPolicy[];
  /** The resources that the user may not list. */
  readonly forbidden: readonly string[];
}

/** Whose violations show what a write begins to deny: those of the policy, those of its trial, or none. */
export type Evidence = 'policy' | 'trial' | 'none';

/** One policy that `protect` writes. */
export interface PolicyWrite {
  readonly verb: keyof typeof PAST_TENSES;
  readonly handle: ObjectHandle;
  /** The stored policy, or the one that a new policy begins as. */
  readonly current: KubeObject;
  readonly change: (current: KubeObject) => KubeObject;
  readonly mode: PolicyMode;
  /** The policy of each namespace that it affects. */
  readonly targets: readonly (NamespaceState & PreviewTarget)[];
  /** Set if the write denies more: it switches containers to protect mode, or adds rules in that mode. */
  readonly evidence: Evidence | undefined;
  /** Since when the policy has the rules that it had before the write, in milliseconds since 1970. */
  readonly rulesSinceMs: number;
  /** It adds rules under which no pod has started. */
  readonly restartsEvidence: boolean;
  /** The effect of the write on the rules, as sentences. */
  readonly effects: readonly string[];
  /** Lines of the preview. */
  readonly notes: readonly string[];
  /** What it takes away, or may take away. */
  readonly losses: readonly string[];
  readonly wait: Wait;
}

/** What the user has accepted. */
export interface Answers {
  readonly exceptions: readonly PolicyException[];
  /** The namespaces whose default becomes their policy for all pods. */
  readonly converted: readonly NamespaceState[];
  readonly round?: Round | undefined;
}

/** A change whose writes depend on the answers. */
export interface ProtectionDraft {
  /** The operands of `protect` that name it. */
  readonly scope: string;
  /** Lines of the preview that no answer changes. */
  readonly notes?: readonly Note[];
  readonly namespaces: readonly NamespaceState[];
  /** The policies that will deny shells. Undefined if the change does not concern shells. */
  readonly shellTargets: readonly PreviewTarget[] | undefined;
  readonly initFilesObstacle: InitFilesObstacle;
  readonly toWrites: (answers: Answers) => readonly PolicyWrite[];
  readonly describeNextSteps: (writes: readonly PolicyWrite[]) => readonly string[];
}

/** The way back from break glass for a policy that cannot be read. It changes only the mode, and has no preview. */
export function toBlindProtection(
  handle: ObjectHandle,
  current: KubeObject,
  cause: string,
  awaitChange: (change: PolicyWrite['change']) => Wait,
): PolicyWrite {
  const change = (object: KubeObject) => withSpec(object, { mode: 'protect' });
  return {
    verb: 'update',
    handle,
    current,
    change,
    mode: 'protect',
    targets: [],
    evidence: undefined,
    rulesSinceMs: Infinity,
    restartsEvidence: false,
    effects: [],
    notes: [],
    losses: [describeUnknownDenials(cause)],
    wait: awaitChange(change),
  };
}

/** Whether a request needs nothing of a policy but its mode. */
export function isOnlyProtectMode({ mode, additions = {} }: ClusterRequest): boolean {
  return mode === 'protect' && hasNoSettings(additions);
}

export function reportPolicy(verb: PolicyWrite['verb'], title: string, mode: PolicyMode): Write {
  return reporting(`Successfully ${PAST_TENSES[verb]}`, verb, `${title} in "${mode}" mode`);
}

/** The steps after `protect SCOPE` has reached a mode. `where` selects its violations. */
export function describeNext(mode: PolicyMode, scope: string, where: string): readonly string[] {
  return [
    `To watch for violations: ${pluginPrefix()} violations -w ${where}`,
    mode === 'monitor'
      ? `To start denying what the policy does not allow: ${pluginPrefix()} protect ${scope} --mode protect`
      : `To stop denying: ${pluginPrefix()} unprotect ${scope} --mode monitor`,
  ];
}

/** What new rules do, if their names do not say it. */
export function describeAdditions(additions: Settings | undefined): string | undefined {
  return (
    additions?.shells &&
    'The policy allows shells, and wrappers such as env and xargs, only when an entrypoint, a probe, a hook or kubectl exec starts them.'
  );
}

/** Reads one namespace, or all if it is undefined. */
export async function readNamespaces({ client }: Pick<Connection, 'client'>, namespace: string | undefined) {
  const [all, { of, forbidden }] = await Promise.all([
    listObjects(client, POLICIES, namespace),
    listWorkloads(client, namespace),
  ]);
  const byNamespace = Map.groupBy(all, ({ metadata }) => metadata.namespace);
  return (name: string): NamespaceState => {
    const objects = byNamespace.get(name) ?? [];
    return { ...of(name), name, objects, forbidden, policies: objects.map(policyOrOutlineOf) };
  };
}
