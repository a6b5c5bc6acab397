import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  POLICY_LABEL,
  PROMOTE_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { type KubectlUser, STARTS } from './kubectl-user.ts';

/** The commands for each step of the first-use workflow. */
export interface Workflow {
  readonly title: string;
  /** Resolves when the policy exists. */
  readonly promote: (user: KubectlUser, proposal: string) => Promise<unknown>;
  /** Resolves when the Deployment's pods have been replaced with bound ones. */
  readonly bind: (user: KubectlUser, deployment: string, policy: string) => Promise<unknown>;
  /** Resolves when the pods have been replaced with unbound ones. */
  readonly unbind: (user: KubectlUser, deployment: string) => Promise<unknown>;
  readonly allow: (user: KubectlUser, policy: string, container: string, path: string) => Promise<unknown>;
  readonly protect: (user: KubectlUser, policy: string) => Promise<unknown>;
  readonly acknowledge: (user: KubectlUser, policy: string, id: number, reason: string) => Promise<unknown>;
}

const withPlugin: Workflow = {
  title: 'with the plugin',
  promote: async (user, proposal) => await user.plugin(`promote ${proposal}`),
  bind: async (user, deployment, policy) =>
    await user.plugin(`bind deployment/${deployment} ${policy} --yes --wait --timeout 2m`),
  unbind: async (user, deployment) =>
    await user.plugin(`unbind deployment/${deployment} --yes --wait --timeout 2m`),
  allow: async (user, policy, container, path) =>
    await user.plugin(`policy allow ${policy} ${container} ${path}`),
  protect: async (user, policy) => await user.plugin(`policy protect ${policy}`),
  acknowledge: async (user, policy, id, reason) =>
    await user.plugin(`policy ack ${policy} ${id} --reason ${reason}`),
};

const withKubectl: Workflow = {
  title: 'with kubectl alone',
  async promote(user, proposal) {
    await user.kubectl(`label workloadpolicyproposal ${proposal} ${PROMOTE_LABEL}=monitor`);
    await user.until('workloadpolicy', proposal, () => true);
  },
  bind: async (user, deployment, policy) => await label(user, deployment, policy),
  unbind: async (user, deployment) => await label(user, deployment, null),
  async allow(user, policy, container, path) {
    const place = `/spec/rulesByContainer/${container}/executables/allowed/-`;
    const patch = JSON.stringify([{ op: 'add', path: place, value: path }]);
    await user.kubectl(`patch workloadpolicy ${policy} --type=json -p ${patch}`);
  },
  protect: async (user, policy) =>
    await user.kubectl(`patch workloadpolicy ${policy} --type=merge -p {"spec":{"mode":"protect"}}`),
  acknowledge: async (user, policy, id, reason) =>
    await user.kubectl(`annotate workloadpolicy ${policy} ${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}=${reason}`),
};

/** The workflow must succeed with each set of commands. */
export const WORKFLOWS: readonly Workflow[] = [withPlugin, withKubectl];

async function label(user: KubectlUser, deployment: string, policy: string | null): Promise<void> {
  const template = { metadata: { labels: { [POLICY_LABEL]: policy } } };
  await user.kubectl(`patch deployment ${deployment} -p ${JSON.stringify({ spec: { template } })}`);
  await user.kubectl(`rollout status deployment/${deployment} ${STARTS}`);
}
