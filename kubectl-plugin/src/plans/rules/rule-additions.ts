// The writes that add rules to a policy. `cluster/applied-fields.ts` explains what they record for the next sync.
import { isDeepStrictEqual } from 'node:util';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';
import {
  findApplier,
  findChangedRules,
  hasApplyRecord,
  withLastApplied,
} from '../../cluster/applied-fields.ts';
import { findTool, isOfHelm, toFileLines } from '../../cluster/git-managers.ts';
import type { ObjectHandle } from '../../cluster/objects.ts';
import { pluginPrefix } from '../../base/programs.ts';
import type { Plan } from '../plan.ts';
import { withRulesSince } from '../protect/unseen-starts.ts';
import { clusterNow } from '../../base/cluster-clock.ts';

/**
 * Writes the change so that a sync removes its rules whenever it removes their exceptions.
 * @param restartsEvidence the pods that run now have not started under the resulting rules
 */
export async function writeRules(
  handle: ObjectHandle,
  change: (current: KubeObject) => KubeObject,
  { restartsEvidence }: { readonly restartsEvidence: boolean },
): Promise<unknown> {
  return await handle.update((current) => {
    const changed = change(current);
    const paths = findChangedRules(current, changed);
    return withLastApplied(restartsEvidence ? withRulesSince(changed, clusterNow()) : changed, paths);
  });
}

/** Creates a policy. `base` is what it would be without the rules that the options add. */
export async function createWithRules(
  handle: ObjectHandle,
  base: KubeObject,
  object: KubeObject,
): Promise<unknown> {
  return await handle.create(withLastApplied(object, findChangedRules(base, object)));
}

/** For a policy that is applied on the client, and that no known tool marks. `withGitWarnings` covers the others. */
export function describeNextApply(
  { title, name, namespace }: ObjectHandle,
  before: Stored,
  after: KubeObject,
): string[] {
  if (findTool(before) !== undefined || findApplier(before) !== undefined || !hasApplyRecord(before))
    return [];
  if (findChangedRules(before, after).length === 0) return [];
  const operands = before.metadata.namespace === undefined ? '-A' : `${name} -n ${namespace}`;
  return [
    `${title} was applied from a file, and the next "kubectl apply" of that file removes these rules. To get the updated file: ${pluginPrefix()} export ${operands}`,
  ];
}

/** A plan that writes nothing and prints the file, if no record can tie new rules, or protect mode, to the new exceptions. */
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
  if (!addsBoth || !isOfHelm(before) || hasApplyRecord(before)) return undefined;
  const risk = addsRules
    ? 'these rules and remove their exceptions'
    : 'protect mode and remove the new exceptions';
  const failure = new PluginError(
    `nothing was changed: Helm manages ${title}, and an upgrade could keep ${risk}`,
    'put the policy above into the chart, and run helm upgrade',
  );
  return { summary: await toFileLines(after), steps: [{ findFailure: () => failure }] };
}
