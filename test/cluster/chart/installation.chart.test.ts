import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { createObject, creationPath } from '../../harness/control-plane/create-object.ts';
import {
  kubernetesBinary,
  testedKubernetesVersion,
  mutatingPolicyVersion,
} from '../../harness/control-plane/kubernetes-binary.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { COMBINATIONS, EVERYTHING } from '../../harness/chart/combinations.ts';
import { installForeignResources } from '../../harness/chart/foreign-resources.ts';
import { type HelmRunner, createHelmRunner } from '../../harness/chart/helm-runner.ts';
import { renderChart, type RenderedObject } from '../../harness/chart/render-chart.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { type Workload, workloadOf, workloadsOf } from '../../harness/chart/rendered-pods.ts';

const NAMESPACE = 'runtime-enforcer';
const RELEASE = 'runtime-enforcer';
const MUTATING_POLICY = '/MutatingAdmissionPolicy';

/** The strictest level that admits the pods of each component. */
const POD_SECURITY: Readonly<Record<string, string>> = {
  agent: 'privileged',
  controller: 'restricted',
  debugger: 'restricted',
  'otel-collector': 'restricted',
};

describe(`on Kubernetes ${testedKubernetesVersion()}`, () => {
  const version = testedKubernetesVersion();
  const serves = mutatingPolicyVersion();
  const hasMutatingPolicies = serves !== undefined;
  let plane: ControlPlane;
  let helm: HelmRunner;

  beforeAll(async () => {
    plane = await startControlPlane();
    await plane.serviceAccount(NAMESPACE, 'default');
    helm = await createHelmRunner(plane, NAMESPACE);
    await installForeignResources(plane.admin.client);
  });
  afterAll(async () => {
    await helm.stop();
    await plane.stop();
  });

  it('mounts the BPF file system on kind, and on no other cluster with the same namespace', async () => {
    const { client } = plane.admin;
    const mounts = async (values = {}) =>
      (
        await helm.run(['template', CHART, '--dry-run=server'], {
          certificates: { mode: 'generated' },
          ...values,
        })
      ).includes('mount-bpf-fs');
    const addNode = (name: string, spec: object) =>
      createObject(client, { apiVersion: 'v1', kind: 'Node', metadata: { name }, spec });
    await createObject(client, {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: 'local-path-storage' },
    });
    await addNode('bare', {});
    expect(await mounts()).toBe(false);
    await addNode('kind-worker', { providerID: 'kind://docker/kind/kind-worker' });
    expect([await mounts(), await mounts({ agent: { mountBpfFs: false } })]).toEqual([true, false]);
    await client.request({ method: 'DELETE', path: '/api/v1/nodes' });
  });

  /** Omits features that the cluster does not support. */
  const possible = (values: object): object =>
    hasMutatingPolicies ? values : { ...values, admission: { autoBind: 'auto', requireNriPlugin: false } };

  const render = async (values: object): Promise<RenderedObject[]> =>
    await renderChart({
      values: possible(values),
      kubeVersion: version,
      apiVersions: serves === undefined ? [] : [`${serves}${MUTATING_POLICY}`],
    });

  it.each(COMBINATIONS)('every object is accepted: %s', async (_, values) => {
    const rendered = await render(values);
    const kinds = new Set(rendered.map(({ object }) => object.kind));
    expect(kinds.has('MutatingAdmissionPolicy')).toBe(hasMutatingPolicies);
    for (const { template, object } of rendered) {
      await eventually(`${template} is accepted`, async () => {
        try {
          return await createObject(plane.admin.client, object, { dryRun: true });
        } catch (error) {
          // A new CRD may not be served yet.
          if (error instanceof ApiError && error.code === 404) return undefined;
          throw error;
        }
      });
    }
  });

  if (!hasMutatingPolicies) {
    it('unsupported features are rejected with a remedy', async () => {
      for (const admission of [{ autoBind: 'required' }, { requireNriPlugin: true }]) {
        const [name = ''] = Object.keys(admission);
        await expect(helm.run(['install', RELEASE, CHART], { admission })).rejects.toThrow(
          `admission.${name}: Kubernetes v${version} does not serve MutatingAdmissionPolicies`,
        );
      }
    });
  }

  describe('a release', () => {
    const values = { ...EVERYTHING, certificates: { mode: 'generated' } };
    const secretPath = `/api/v1/namespaces/${NAMESPACE}/secrets/runtime-enforcer-agent-tls`;
    const webhooksPath =
      '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/runtime-enforcer-validating-webhook-configuration';
    const policyPath = collectionPath(WORKLOAD_POLICIES, NAMESPACE);
    const read = async (path: string) => (await plane.admin.client.request({ path })) as KubeObject;
    const patch = async (path: string, body: unknown) =>
      await plane.admin.client.request({
        method: 'PATCH',
        path,
        body,
        patchType: 'application/strategic-merge-patch+json',
      });

    it('is installed by helm', async () => {
      await helm.run(['install', RELEASE, CHART], possible(values));
      const { status } = await read(
        `/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets/runtime-enforcer-agent`,
      );
      expect(status).toBeDefined();
    });

    it.each(['workloadpolicies', 'clusterworkloadpolicies', 'workloadpolicyproposals'])(
      'has %s whose paths kubectl explain shows as strings',
      async (resource) => {
        const kubectl = await kubernetesBinary('kubectl');
        const flags = [`--kubeconfig=${helm.kubeconfig}`, '--cache-dir=', '--recursive'];
        const explain = async () => await runHostCommand([kubectl, 'explain', resource, ...flags]);
        // The API server publishes the schema of a new CRD a moment after it has stored the CRD.
        await expect.poll(explain).toContain('allowed\t');
        const fields = await explain();
        expect(fields).toContain('allowed\t<[]string>');
        // An object is followed by its own fields, which are indented further.
        expect(fields.match(/^( +)\w+\t<(\[\])?Object>.*\n(?!\1 )/gm)).toBeNull();
      },
    );

    it('has pods that meet exactly the documented Pod Security level', async () => {
      const rendered = await render(values);
      const workloads = [...workloadsOf(rendered).values()];
      expect(workloads.map(({ component }) => component).toSorted()).toEqual(
        Object.keys(POD_SECURITY).toSorted(),
      );
      for (const workload of workloads) {
        for (const level of ['privileged', 'baseline', 'restricted']) {
          await patch(`/api/v1/namespaces/${NAMESPACE}`, {
            metadata: { labels: { 'pod-security.kubernetes.io/enforce': level } },
          });
          const isAdmitted = level === 'privileged' || POD_SECURITY[workload.component] === 'restricted';
          const admission = eventually(`${workload.component} is checked against ${level}`, async () =>
            (await isPodAdmitted(workload)) === isAdmitted ? true : undefined,
          );
          await expect(admission).resolves.toBe(true);
        }
      }
    });

    it("has an agent's pod that agent.gate.resources adapts to a LimitRange", async () => {
      const namespace = 'limited';
      const { client } = plane.admin;
      const min = { cpu: '10m', memory: '64Mi' };
      await plane.serviceAccount(namespace, 'default');
      await createObject(client, {
        apiVersion: 'v1',
        kind: 'LimitRange',
        metadata: { name: 'containers', namespace },
        spec: { limits: [{ type: 'Container', min }] },
      });
      const createPod = async (gate: object) => {
        const { pod } = workloadOf(await render({ agent: { gate } }), 'agent');
        const spec = { ...pod, serviceAccountName: 'default' };
        const probe = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'agent', namespace }, spec };
        return await createObject(client, probe, { dryRun: true });
      };
      await expect(createPod({})).rejects.toThrow('minimum memory usage per Container is 64Mi');
      await expect(createPod({ resources: { requests: min, limits: min } })).resolves.toBeDefined();
    });

    /** Whether the API server admits a pod created from the workload's template. */
    async function isPodAdmitted({ component, labels, pod }: Workload): Promise<boolean> {
      const metadata = { name: `probe-${component}`, namespace: NAMESPACE, labels };
      try {
        const probe = { apiVersion: 'v1', kind: 'Pod', metadata, spec: pod };
        await createObject(plane.admin.client, probe, { dryRun: true });
        return true;
      } catch (error) {
        if (error instanceof ApiError && error.serverMessage.includes('PodSecurity')) return false;
        throw error;
      }
    }

    it('keeps the fields written by the controller across upgrade and rollback', async () => {
      await patch(secretPath, { data: { 'tls.crt': 'eA==' } });
      const { webhooks } = await read(webhooksPath);
      await patch(webhooksPath, {
        webhooks: (webhooks as readonly { readonly name: string }[]).map(({ name }) => ({
          name,
          clientConfig: { caBundle: Buffer.from(AUTHORITY).toString('base64') },
        })),
      });
      const expectKept = async (): Promise<void> => {
        expect((await read(secretPath))['data']).toEqual({ 'tls.crt': 'eA==' });
        const kept = (await read(webhooksPath))['webhooks'] as readonly {
          readonly clientConfig: { readonly caBundle?: string };
        }[];
        for (const { clientConfig } of kept) expect(clientConfig.caBundle).toBeDefined();
      };
      await helm.run(['upgrade', RELEASE, CHART], possible({ ...values, agent: { logLevel: 'debug' } }));
      await expectKept();
      await helm.run(['upgrade', RELEASE, CHART], possible(values));
      await helm.run(['rollback', RELEASE, '2']);
      await expectKept();
      const { spec } = await read(`/apis/apps/v1/namespaces/${NAMESPACE}/daemonsets/runtime-enforcer-agent`);
      expect(JSON.stringify(spec)).toContain('--log-level=debug');
    });

    it('refuses an upgrade that renames the agents, and accepts the name that the error gives', async () => {
      const upgrade = (names: object) =>
        helm.run(['upgrade', RELEASE, CHART, '--dry-run=server'], possible({ ...values, ...names }));
      for (const names of [{ fullnameOverride: 'guard' }, { nameOverride: 'guard' }])
        await expect(upgrade(names)).rejects.toThrow('set fullnameOverride to runtime-enforcer and');
      await upgrade({ fullnameOverride: 'runtime-enforcer' });
    });

    it('leaves only the CRDs and their objects after uninstallation', async () => {
      await createObject(plane.admin.client, {
        apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
        kind: 'WorkloadPolicy',
        metadata: { name: 'kept', namespace: NAMESPACE },
        spec: { mode: 'monitor' },
      });
      const rendered = await render(values);
      await helm.run(['uninstall', RELEASE, '--wait=false']);
      expect(await read(`${policyPath}/kept`)).toMatchObject({ metadata: { name: 'kept' } });
      for (const { object } of rendered) {
        const path = `${await creationPath(plane.admin.client, object)}/${object.metadata.name}`;
        const isThere = await plane.admin.client.request({ path }).then(
          (found) => (found as KubeObject).metadata['deletionTimestamp'] === undefined,
          () => false,
        );
        expect(isThere, path).toBe(object.kind === 'CustomResourceDefinition');
      }
    });

    it('adopts the CRDs under another release name with --take-ownership', async () => {
      await helm.run(['install', RELEASE, CHART], possible(values));
      await helm.run(['uninstall', RELEASE, '--wait=false']);
      await expect(helm.run(['install', 'another', CHART], possible(values))).rejects.toThrow(/ownership/);
      await helm.run(['install', 'another', CHART, '--take-ownership'], possible(values));
      await helm.run(['uninstall', 'another', '--wait=false']);
      expect(await read(`${policyPath}/kept`)).toMatchObject({ metadata: { name: 'kept' } });
    });
  });
});

const AUTHORITY = `-----BEGIN CERTIFICATE-----
MIIBVjCB/aADAgECAgEBMAoGCCqGSM49BAMCMA0xCzAJBgNVBAMMAmNhMB4XDTI2
-----END CERTIFICATE-----
`;
