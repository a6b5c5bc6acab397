import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { findShellStarts, type ShellStart } from '@runtime-enforcer/api/learning/shell-starts';
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions';
import { formatSettings } from '@runtime-enforcer/api/policy/remedy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { labelsOf } from '../base/kube-types.ts';
import { confirm } from '../base/terminal.ts';
import type { Connection } from '../cluster/connection.ts';
import { ignoreForbidden, listObjects, proposalOf, PROPOSALS } from '../cluster/objects.ts';
import { counted, shortList } from '../output/named.ts';
import { narrowestScope } from '../rules/policy-exceptions.ts';
import { findAgents, isParsed, orError } from '../views/protection-facts.ts';
import { parseWorkloadKey, groupByWorkload } from '../views/workload-pods.ts';
import { workloadKeyOf } from '../views/workload-rows.ts';
import type { Plan } from './plan.ts';
import type { PreviewTarget } from './protection-preview.ts';
import { containerNames } from '../cluster/workloads.ts';
import { findImageReason } from '../views/lasting-scope.ts';

export interface ShellOffer {
  /** Each with the policy that will deny shells in its namespace. */
  readonly targets: readonly PreviewTarget[];
  /** The user has accepted the exceptions in advance. */
  readonly isAccepted: boolean;
  /** The command that accepts them. */
  readonly command: string;
}

/** Names the workloads that were seen to start a shell themselves, and continues with their exceptions or without. */
export async function offerShellExceptions(
  { client }: Connection,
  { targets, isAccepted, command }: ShellOffer,
  makePlan: (exceptions: readonly PolicyException[]) => Promise<Plan>,
): Promise<Plan> {
  const only = targets.length === 1 ? targets[0]?.policy.metadata.namespace : undefined;
  const objects = (await listObjects(client, PROPOSALS, only).catch(ignoreForbidden)) ?? [];
  const proposals = Map.groupBy(
    objects.map(orError(proposalOf)).filter(isParsed),
    ({ metadata }) => metadata.namespace,
  );
  const { productNamespaces } = await findAgents(client);
  const unseen: string[] = [];
  const all = targets.flatMap((target) => {
    const { metadata, spec } = target.policy;
    const { namespace } = metadata;
    const groups = groupByWorkload(target);
    const own = proposals.get(namespace) ?? [];
    const seen = new Set(
      own.filter(({ status }) => status?.observations.some(({ callers }) => callers)).map(workloadKeyOf),
    );
    for (const [key, { template, pods }] of groups) {
      const isExempt = (template ? [template] : pods).every((pod) =>
        isProductPod({ namespace, labels: labelsOf(pod) }, productNamespaces),
      );
      if (!seen.has(key) && !isExempt) unseen.push(key.replace('/', ` ${namespace}/`));
    }
    return own.flatMap((proposal) => {
      const workload = proposalWorkload(proposal) && parseWorkloadKey(workloadKeyOf(proposal));
      const { template, pods = [], object } = groups.get(workloadKeyOf(proposal)) ?? {};
      const origin = workload &&
        object && {
          kind: workload.kind,
          isControlled: object.owner !== undefined,
          containers: containerNames(template),
        };
      const rulesOf = (container: string, image: string | undefined) =>
        resolveRules(spec, { container, workload, image }, AFTER_ALL_ENDS);
      // An exception that lists the texts of a shell is narrower than what learning can offer without texts.
      const lacksException = ({ container, image, settings }: ShellStart): boolean =>
        settings.allowedCommands !== undefined ||
        !rulesOf(container, image).exceptions.some(({ executables }) => executables?.allowedCommands);
      return findShellStarts(proposal, (template ?? pods[0])?.spec, rulesOf)
        .filter(lacksException)
        .map(({ container, image = '', settings, ...start }) => {
          const scope = narrowestScope({
            workloadKind: workload?.kind ?? '',
            workloadName: workload?.name ?? '',
            image,
            imageReason: findImageReason(origin, container),
          });
          return { ...start, exception: { namespace, ...scope, container, executables: settings } };
        });
    });
  });
  // Workloads with the same sidecar need one exception.
  const starts = [...new Map(all.map((each) => [JSON.stringify(each), each])).values()];
  const notes = [
    ...(starts.length > 0 ? ['Learning has seen these applications start a shell themselves:'] : []),
    ...starts.flatMap(({ caller = 'an unknown program', paths, exception }) => [
      `  ${describeScope(exception)}: ${caller} starts ${shortList(paths)}`,
      `    its exception: ${formatSettings(exception.executables)}`,
    ]),
    ...(unseen.length > 0
      ? [`Learning has no data on ${counted(unseen.length, 'workload')}: ${shortList(unseen)}`]
      : []),
  ];
  const exceptions = starts.map(({ exception, caller = 'a program' }) => ({
    ...exception,
    reason: `learning saw ${caller} start a shell`,
  }));
  return {
    notes,
    async decide(terminal, mayAsk) {
      if (
        exceptions.length === 0 ||
        isAccepted ||
        (mayAsk && (await confirm(terminal, 'Write these exceptions?')))
      )
        return await makePlan(exceptions);
      const plan = await makePlan([]);
      return { ...plan, notes: [`To write these exceptions: ${command}`, ...(plan.notes ?? [])] };
    },
  };
}
