// A probe is a pod whose container first tries a program that every policy in protect mode denies, and then appends the
// result to a file on the node. So a test sees each start of each container, also after a reset and without an agent.

import assert from 'node:assert/strict';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';

import { TOOLBOX_IMAGE } from '../images/names.ts';
import { eventually } from '../runner/eventually.ts';
import type { FileCluster } from './file-cluster.ts';
import { createKubectlUser, STARTS_MS } from './kubectl-user.ts';
import { createPolicyObject } from './policy-object.ts';
import { SHELL, SLEEP } from './workload.ts';

/** Has this path on the node and in the containers. */
const DIRECTORY = '/var/lib/probes';
/** A program on a writable volume, which a cluster policy denies too. */
const FORBIDDEN = `${DIRECTORY}/true`;
const RESULTS = `${DIRECTORY}/results`;
const ALLOWED = [SHELL, SLEEP];
/** The agent's own refusals lack these words. */
const GATE_REFUSAL = 'waits for the agent of Runtime Enforcer';
/** The shell's exit codes. Any other code means that the probe itself is broken. */
const OUTCOMES: Readonly<Record<string, Outcome>> = { '0': 'ran', '126': 'denied' };

/** The namespace of the pods whose label names their policy. It must be the tenants' namespace of the cluster. */
export const LABELLED = 'shop';
const OF_NAMESPACE = 'depot';
const OF_CLUSTER = 'blog';
/** The cluster policy selects this namespace too, but `prepare` does not create it. */
export const NEW_NAMESPACE = 'wiki';

/** Where each kind of probe runs, and the policy in its label. */
const KINDS = {
  labelled: { namespace: LABELLED, policy: 'protected' },
  namespacePolicy: { namespace: OF_NAMESPACE },
  clusterPolicy: { namespace: OF_CLUSTER },
  newNamespace: { namespace: NEW_NAMESPACE },
  monitored: { namespace: LABELLED, policy: 'monitored' },
  withoutPolicy: { namespace: LABELLED },
  system: { namespace: 'kube-system', policy: 'protected' },
} as const;

type Outcome = 'ran' | 'denied';

export interface Probe {
  /** Unique in the cluster. */
  readonly name: string;
  readonly kind: keyof typeof KINDS;
  /** Whether the container ends after its attempt, and is not restarted. */
  readonly isOneOff?: true;
  /** Whether a DaemonSet of this name makes the pod. */
  readonly isDaemonSet?: true;
  /** A file that the container creates in this directory of the node after its attempt. */
  readonly provides?: { readonly directory: string; readonly file: string };
}

/** The probes and their policies in one cluster. */
export class Probes {
  readonly #started: FileCluster;

  constructor(started: FileCluster) {
    this.#started = started;
  }

  /** Creates the namespaces, the node's files, and the policies that labels name. */
  async prepare(): Promise<void> {
    const { cluster, tenant } = this.#started;
    const files = `mkdir -p ${DIRECTORY} && cp /run/guest/busybox ${FORBIDDEN} && touch ${RESULTS} && sync`;
    await cluster.node.read('sh', '-c', files);
    for (const namespace of [OF_NAMESPACE, OF_CLUSTER]) await tenant.kubectl(`create namespace ${namespace}`);
    await this.#apply(LABELLED, createPolicyObject('protected', { main: ALLOWED }));
    await this.#apply('kube-system', createPolicyObject('protected', { main: ALLOWED }));
    await this.#apply(LABELLED, createPolicyObject('monitored', { main: ALLOWED }, { mode: 'monitor' }));
  }

  /** Creates the policies that need no label, and waits until the node has them. Running probes are then older. */
  async protectNamespaces(): Promise<void> {
    const forAll = { binding: { allPods: true }, defaultRules: { executables: { allowed: ALLOWED } } };
    await this.#apply(OF_NAMESPACE, createPolicyObject('all-pods', {}, forAll));
    await this.#apply(OF_CLUSTER, {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'only-images' },
      spec: {
        mode: 'protect',
        namespaceSelector: {
          matchExpressions: [
            { key: 'kubernetes.io/metadata.name', operator: 'In', values: [OF_CLUSTER, NEW_NAMESPACE] },
          ],
        },
        executables: { imageFiles: 'All', drift: 'Deny' },
      },
    });
    for (const [namespace, name] of [
      [OF_NAMESPACE, 'all-pods'],
      [OF_CLUSTER, 'cluster-policy'],
    ] as const) {
      await this.#user(namespace).until('workloadpolicy', name, ({ status }) =>
        JSON.stringify(status ?? {}).includes('"phase":"Ready"') ? true : undefined,
      );
    }
  }

  async createNamespace({ kind }: Probe): Promise<void> {
    await this.#started.tenant.kubectl(`create namespace ${KINDS[kind].namespace}`);
  }

  async create(...probes: readonly Probe[]): Promise<void> {
    await Promise.all(probes.map((probe) => this.#apply(KINDS[probe.kind].namespace, toWorkload(probe))));
  }

  async delete(...probes: readonly Probe[]): Promise<void> {
    for (const { name, kind, isDaemonSet } of probes) {
      const object = `${isDaemonSet ? 'daemonset' : 'pod'} ${name}`;
      await this.#user(KINDS[kind].namespace).kubectl(`delete ${object} --wait=false --ignore-not-found`);
    }
  }

  /** The results of a probe's containers since {@link forget}, oldest first. */
  async outcomes({ name }: Probe): Promise<readonly Outcome[]> {
    const lines = (await this.#started.cluster.node.read('cat', RESULTS)).split('\n');
    return lines
      .filter((line) => line.startsWith(`${name} `))
      .map((line) => OUTCOMES[line.slice(name.length + 1)] ?? assert.fail(`the probe is broken: ${line}`));
  }

  /** Discards the results so far. */
  async forget(): Promise<void> {
    await this.#started.cluster.node.read('sh', '-c', `: > ${RESULTS}; sync ${RESULTS}`);
  }

  /** Waits until a container of the probe has started, and returns `ran` if the forbidden program ran in any. */
  async waitForStart(probe: Probe, budgetMs = STARTS_MS): Promise<Outcome> {
    return await eventually(`pod ${probe.name} starts`, () => this.#worstOutcome(probe), budgetMs);
  }

  /** Waits until the gate has refused a container of the probe, or one has started instead. */
  async waitForRefusal(probe: Probe): Promise<Outcome | 'waits'> {
    return await eventually(
      `pod ${probe.name} is refused or starts`,
      async () => {
        const isRefused = (await this.events(probe)).includes(GATE_REFUSAL);
        return (await this.#worstOutcome(probe)) ?? (isRefused ? 'waits' : undefined);
      },
      STARTS_MS,
    );
  }

  /** The reasons and the messages of a probe's Events, one Event in each line. */
  async events({ name, kind, isDaemonSet }: Probe): Promise<string> {
    const user = this.#user(KINDS[kind].namespace);
    const pod = isDaemonSet
      ? await user.kubectl(`get pods -l probe=${name} -o jsonpath={.items[0].metadata.name}`)
      : name;
    const columns = 'custom-columns=REASON:.reason,MESSAGE:.message';
    return await user.kubectl(
      `get events --field-selector involvedObject.name=${pod} --no-headers -o ${columns}`,
    );
  }

  async #worstOutcome(probe: Probe): Promise<Outcome | undefined> {
    const outcomes = await this.outcomes(probe);
    return outcomes.includes('ran') ? 'ran' : outcomes[0];
  }

  /** Retries, because a new namespace has no service account at first, and a webhook's pod may be restarting. */
  async #apply(namespace: string, object: object): Promise<void> {
    const text = JSON.stringify(object);
    await eventually(`${text} is accepted`, () => this.#user(namespace).kubectl('apply -f -', text));
  }

  #user(namespace: string) {
    return createKubectlUser(this.#started.cluster, namespace);
  }
}

function toWorkload(probe: Probe): object {
  const pod = toPod(probe);
  if (probe.isDaemonSet === undefined) return pod;
  const matchLabels = { probe: probe.name };
  const template = { metadata: { labels: { ...pod.metadata.labels, ...matchLabels } }, spec: pod.spec };
  return {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: { name: probe.name },
    spec: { selector: { matchLabels }, template },
  };
}

function toPod({ name, kind, isOneOff, provides }: Probe) {
  const place = KINDS[kind];
  const steps = [FORBIDDEN, `echo ${name} $? >> ${RESULTS}`];
  const directories = [DIRECTORY];
  if (provides !== undefined) {
    steps.push(`: > ${provides.directory}/${provides.file}`);
    directories.push(provides.directory);
  }
  if (isOneOff === undefined) steps.push(`exec ${SLEEP} 86400`);
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: 'policy' in place ? { [POLICY_LABEL]: place.policy } : {} },
    spec: {
      restartPolicy: isOneOff ? 'Never' : 'Always',
      terminationGracePeriodSeconds: 0,
      automountServiceAccountToken: false,
      containers: [
        {
          name: 'main',
          image: TOOLBOX_IMAGE,
          command: [SHELL, '-c', steps.join('; ')],
          volumeMounts: directories.map((mountPath, index) => ({ name: `host-${index}`, mountPath })),
        },
      ],
      volumes: directories.map((path, index) => ({
        name: `host-${index}`,
        hostPath: { path, type: 'DirectoryOrCreate' },
      })),
    },
  };
}
