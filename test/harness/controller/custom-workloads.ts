import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createObject } from '../control-plane/create-object.ts';
import { eventually } from '../runner/eventually.ts';

export const ROLLOUT = { apiVersion: 'argoproj.io/v1alpha1', kind: 'Rollout', resource: 'rollouts' };
export const KRUISE_SET = {
  apiVersion: 'apps.kruise.io/v1beta1',
  kind: 'StatefulSet',
  resource: 'statefulsets',
};
export const DATABASE = {
  apiVersion: 'db.example/v1',
  kind: 'Database',
  resource: 'databases',
  prefix: 'db',
};

/** The chart value `workloadKinds`. */
export const WORKLOAD_KINDS = [ROLLOUT, KRUISE_SET, DATABASE];

/** Serves these kinds without a schema. Their controllers do not run. */
export async function installCustomWorkloads(client: ApiClient, kinds = WORKLOAD_KINDS): Promise<void> {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  for (const { apiVersion, kind, resource: plural } of kinds) {
    const [group = '', name] = apiVersion.split('/');
    await createObject(client, {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${plural}.${group}` },
      spec: {
        group,
        scope: 'Namespaced',
        names: { kind, plural },
        versions: [{ name, served: true, storage: true, schema }],
      },
    });
    await eventually(`${plural} are served`, () => client.request({ path: `/apis/${apiVersion}/${plural}` }));
  }
}
