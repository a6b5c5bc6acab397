import { findUnmetCondition } from '@runtime-enforcer/api/learning/denied-commands';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { selectPolicies, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { handlerCommandsOf } from '@runtime-enforcer/api/resources/handler-commands';
import { MAX_CONTAINERS } from '@runtime-enforcer/api/resources/limits';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KnownPolicies } from './known-policies.ts';

/** A pod, or the pod template of a workload. */
export interface ReviewedTemplate {
  readonly namespace: string;
  readonly workload: { readonly kind: string; readonly name: string };
  /** Its policy label. */
  readonly label: string | undefined;
  readonly podSpec: unknown;
}

/**
 * Warnings about the exec probes and hooks that the conditions of a policy deny.
 * @throws ApiError, ConnectionError
 */
export async function describeDeniedHandlers(
  known: Pick<KnownPolicies, 'implicitIn' | 'autoBinderOf' | 'read'>,
  { namespace, workload, label, podSpec }: ReviewedTemplate,
  signal: AbortSignal,
): Promise<string[]> {
  const handlers = containersOf(podSpec)
    .entries()
    .take(MAX_CONTAINERS)
    .flatMap(([container, fields]) =>
      Array.from(handlerCommandsOf(fields), ([handler, command]) => ({
        container,
        handler,
        command,
        image: fields['image'],
      })),
    )
    .toArray();
  if (handlers.length === 0) return [];
  const name = label ?? known.autoBinderOf(namespace, workload);
  const labels = new Map(name === undefined ? [] : [[POLICY_LABEL, name]]);
  const binding = readPolicyBinding(labels);
  const named =
    binding.kind === 'policy' ? await known.read(namespace, binding.policyName, signal) : undefined;
  const implicit = summarizePolicies(known.implicitIn(namespace));
  return handlers.flatMap(({ container, handler, command, image }) =>
    selectPolicies(
      { container, labels, workload, image: typeof image === 'string' ? image : undefined },
      named,
      implicit,
    ).applied.flatMap(({ policy, rules }) => {
      const remedy = findUnmetCondition(rules, { caller: RUNTIME, command });
      const verb = rules.mode === 'protect' ? 'denies' : 'in protect mode would deny';
      return remedy === undefined
        ? []
        : `WorkloadPolicy ${quote(policy.metadata.name)} ${verb} the ${handler} of container ${quote(container)}; ${remedy}`;
    }),
  );
}
