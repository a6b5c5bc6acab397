import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  POLICY_LABEL,
  PROMOTE_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { type Person, STARTS } from './kubectl-user.ts';

/** The commands for each step of the first-use workflow. */
export interface Workflow {
  readonly title: string;
  /** Resolves when the policy exists. */
  readonly promote: (person: Person, proposal: string) => Promise<unknown>;
  /** Resolves when the Deployment's pods have been replaced with bound ones. */
  readonly bind: (person: Person, deployment: string, policy: string) => Promise<unknown>;
  /** Resolves when the pods have been replaced with unbound ones. */
  readonly unbind: (person: Person, deployment: string) => Promise<unknown>;
  readonly allow: (person: Person, policy: string, container: string, path: string) => Promise<unknown>;
  readonly protect: (person: Person, policy: string) => Promise<unknown>;
  readonly acknowledge: (person: Person, policy: string, id: number, reason: string) => Promise<unknown>;
}

const withPlugin: Workflow = {
  title: 'with the plugin',
  promote: async (person, proposal) => await person.plugin(`promote ${proposal}`),
  bind: async (person, deployment, policy) =>
    await person.plugin(`bind deployment/${deployment} ${policy} --yes --wait --timeout 2m`),
  unbind: async (person, deployment) =>
    await person.plugin(`unbind deployment/${deployment} --yes --wait --timeout 2m`),
  allow: async (person, policy, container, path) =>
    await person.plugin(`policy allow ${policy} ${container} ${path}`),
  protect: async (person, policy) => await person.plugin(`policy protect ${policy}`),
  acknowledge: async (person, policy, id, reason) =>
    await person.plugin(`policy ack ${policy} ${id} --reason ${reason}`),
};

const withKubectl: Workflow = {
  title: 'with kubectl alone',
  async promote(person, proposal) {
    await person.kubectl(`label workloadpolicyproposal ${proposal} ${PROMOTE_LABEL}=monitor`);
    await person.until('workloadpolicy', proposal, () => true);
  },
  bind: async (person, deployment, policy) => await label(person, deployment, policy),
  unbind: async (person, deployment) => await label(person, deployment, null),
  async allow(person, policy, container, path) {
    const place = `/spec/rulesByContainer/${container}/executables/allowed/-`;
    const patch = JSON.stringify([{ op: 'add', path: place, value: path }]);
    await person.kubectl(`patch workloadpolicy ${policy} --type=json -p ${patch}`);
  },
  protect: async (person, policy) =>
    await person.kubectl(`patch workloadpolicy ${policy} --type=merge -p {"spec":{"mode":"protect"}}`),
  acknowledge: async (person, policy, id, reason) =>
    await person.kubectl(`annotate workloadpolicy ${policy} ${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}=${reason}`),
};

/** The workflow must succeed with each set of commands. */
export const WORKFLOWS: readonly Workflow[] = [withPlugin, withKubectl];

async function label(person: Person, deployment: string, policy: string | null): Promise<void> {
  const template = { metadata: { labels: { [POLICY_LABEL]: policy } } };
  await person.kubectl(`patch deployment ${deployment} -p ${JSON.stringify({ spec: { template } })}`);
  await person.kubectl(`rollout status deployment/${deployment} ${STARTS}`);
}
