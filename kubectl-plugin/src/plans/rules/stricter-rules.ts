// Writes stricter rules into a policy, together with the exceptions that workloads need under them. The next
// `kubectl apply` or GitOps sync may remove those exceptions. If the stricter rules stayed, they would break the
// workloads, so they are written such that the sync removes them too. `cluster/applied-fields.ts` explains how.
import { isDeepStrictEqual } from 'node:util';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { recordOf, type Stored } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import {
  findApplier,
  findChangedRules,
  hasApplyRecord,
  isOfHelm3,
  withLastApplied,
} from '../../cluster/applied-fields.ts';
import { findTool, toFileLines } from '../../cluster/git-managers.ts';
import type { ObjectHandle } from '../../cluster/objects.ts';
import type { Plan } from '../plan.ts';

/**
 * Updates a policy, and copies the changed rules into its last-applied-configuration annotation. A later client-side
 * apply may remove the exceptions that came with these rules. Because of the annotation, that apply also removes the
 * rules, which would otherwise deny what the workloads need. For a policy that is applied server-side, `handle.update`
 * has the same effect, because it makes the applying tool the owner of the changed fields.
 */
export async function writeRules(
  handle: ObjectHandle,
  change: (current: KubeObject) => KubeObject,
): Promise<unknown> {
  return await handle.update((current) => {
    const changed = change(current);
    return withLastApplied(changed, findChangedRules(current, changed));
  });
}

/**
 * Creates the policy `object`, and copies the rules that options such as `--restrict` added into its
 * last-applied-configuration annotation. A later `kubectl apply` that removes the exceptions for those rules then
 * removes the rules too.
 * @param base the same policy without those added rules
 */
export async function createWithRules(
  handle: ObjectHandle,
  base: KubeObject,
  object: KubeObject,
): Promise<unknown> {
  return await handle.create(withLastApplied(object, findChangedRules(base, object)));
}

/**
 * Warns that the next client-side `kubectl apply` of the policy's file will remove the new rules, if the policy was
 * applied in that way. If the policy is applied server-side, or a known tool such as Argo CD manages it,
 * `withGitWarnings` prints a warning instead.
 */
export function describeNextApply(
  { title, name, namespace }: ObjectHandle,
  before: Stored,
  after: KubeObject,
): Prose[] {
  if (findTool(before) !== undefined || findApplier(before) !== undefined || !hasApplyRecord(before))
    return [];
  if (findChangedRules(before, after).length === 0) return [];
  const operands = before.metadata.namespace === undefined ? '-A' : [name, '-n', namespace];
  return [
    prose`${title} was applied from a file, and the next "kubectl apply" of that file removes these rules. To get the updated file: ${plugin`export ${operands}`}`,
  ];
}

/**
 * Guards a policy that Helm 3 manages. A later `helm upgrade` could keep newly added rules or protect mode, but remove
 * the exceptions that workloads need under them. If a change tightens the policy and edits its exceptions, returns a
 * plan that only prints the changed policy and fails. Otherwise returns undefined.
 */
export async function planRefusalForHelm(
  { title }: ObjectHandle,
  before: Stored,
  after: KubeObject,
): Promise<Plan | undefined> {
  const [previous, next] = [recordOf(before['spec']), recordOf(after['spec'])];
  const addsRules = findChangedRules(before, after).length > 0;
  const beginsToDeny = previous['mode'] !== 'protect' && next['mode'] === 'protect';
  const addsBoth =
    (addsRules || beginsToDeny) && !isDeepStrictEqual(previous['exceptions'], next['exceptions']);
  if (!addsBoth || !isOfHelm3(before)) return undefined;
  const risk = addsRules
    ? 'these rules and remove their exceptions'
    : 'protect mode and remove the new exceptions';
  const failure = new PluginError(
    `nothing was changed: Helm manages ${title}, and an upgrade could keep ${risk}`,
    'put the policy above into the chart, and run helm upgrade',
  );
  return { summary: await toFileLines(after), steps: [{ findFailure: () => failure }] };
}
