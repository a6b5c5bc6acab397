import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';

const OPT_OUT = 'admissions.enforcer/disabled';
const SYSTEM_NAMESPACES = { key: 'kubernetes.azure.com/managedby', operator: 'NotIn', values: ['aks'] };

interface Webhook {
  readonly namespaceSelector?: { readonly matchExpressions?: readonly object[] };
}

/**
 * Makes every webhook skip the system namespaces, as the admissions enforcer of AKS does. The selector is atomic, so the
 * edit takes it from its previous owner.
 * @returns the names of the configurations that it has edited
 */
export async function editWebhooksAsAks(client: ApiClient): Promise<string[]> {
  const edited: string[] = [];
  for (const type of ['mutating', 'validating']) {
    const path = `/apis/admissionregistration.k8s.io/v1/${type}webhookconfigurations`;
    for (const configuration of (await listAllPages(client, { path, query: {} })).objects) {
      const { name, annotations = {} } = configuration.metadata;
      if (annotations[OPT_OUT] === 'true') continue;
      const webhooks = (configuration['webhooks'] as readonly Webhook[]).map((webhook) => {
        const matchExpressions = [...(webhook.namespaceSelector?.matchExpressions ?? []), SYSTEM_NAMESPACES];
        return { ...webhook, namespaceSelector: { ...webhook.namespaceSelector, matchExpressions } };
      });
      await client.request({
        method: 'PUT',
        path: `${path}/${name}`,
        query: { fieldManager: 'admissionsenforcer' },
        body: { ...configuration, webhooks },
      });
      edited.push(name);
    }
  }
  return edited;
}
