import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath, type Resource } from '@runtime-enforcer/kube/resource-path';
import { eventually } from '../runner/eventually.ts';
import type { AuditLog } from './audit-log.ts';
import type { PolicyRule } from './service-account.ts';

const RBAC = { group: 'rbac.authorization.k8s.io', version: 'v1' } as const;
const CLUSTER_ROLES: Resource = { ...RBAC, plural: 'clusterroles' };
const ROLES: Resource = { ...RBAC, plural: 'roles' };
const REVIEWS: Resource = { group: 'authorization.k8s.io', version: 'v1', plural: 'subjectaccessreviews' };

/** Verbs on one resource that are revoked together: `list,watch pods`, `update workloadpolicies/status`. */
export interface Right {
  readonly verbs: readonly string[];
  readonly resource: string;
}

export function rightOf(text: string): Right {
  const [verbs = '', resource = ''] = text.split(' ');
  return { verbs: verbs.split(','), resource };
}

/** Whether a rule grants any of the verbs. */
export function gives({ resources, verbs }: PolicyRule, right: Right): boolean {
  return resources.includes(right.resource) && right.verbs.some((verb) => verbs.includes(verb));
}

/** The permissions of an account, which a test can revoke temporarily. */
export interface RevocableRights {
  /** The rules of all roles. */
  readonly rules: readonly PolicyRule[];
  /** Resolves when the change is in effect. */
  revoke(right: Right): Promise<void>;
  /** Restores all permissions. Resolves when the change is in effect. */
  restore(): Promise<void>;
  /** Whether the API server has denied a request for the revoked permission. */
  isDenied(): Promise<boolean>;
}

/** @param roles the ClusterRoles and Roles that the account is bound to */
export function revocableRights(
  client: ApiClient,
  account: { readonly namespace: string; readonly name: string },
  roles: readonly KubeObject[],
  audit: AuditLog,
): RevocableRights {
  const user = `system:serviceaccount:${account.namespace}:${account.name}`;
  const pathOf = ({ kind, metadata: { name, namespace } }: KubeObject): string =>
    kind === 'Role' && namespace !== undefined
      ? objectPath({ resource: ROLES, namespace, name })
      : objectPath({ resource: CLUSTER_ROLES, name });
  const rulesOf = (role: KubeObject) => role['rules'] as readonly PolicyRule[];
  let revoked: Right | undefined;
  /** The length of the audit log when the permission was revoked. */
  let auditOffset = 0;

  async function write(role: KubeObject, rules: readonly PolicyRule[]): Promise<void> {
    const path = pathOf(role);
    const current = (await client.request({ path })) as KubeObject;
    await client.request({ method: 'PUT', path, body: { ...current, rules } });
  }

  async function isAllowed(
    rule: PolicyRule,
    verb: string,
    path: string,
    namespace?: string,
  ): Promise<boolean> {
    const [resource, subresource = ''] = path.split('/');
    const [group = ''] = rule.apiGroups;
    const resourceAttributes = { group, resource, subresource, verb, ...(namespace && { namespace }) };
    const answer = await client.request({
      method: 'POST',
      path: collectionPath(REVIEWS),
      body: { spec: { user, resourceAttributes } },
    });
    return (answer as { readonly status: { readonly allowed: boolean } }).status.allowed;
  }

  async function waitForEffect({ verbs, resource }: Right, isGiven: boolean): Promise<void> {
    for (const role of roles) {
      for (const rule of rulesOf(role)) {
        for (const verb of verbs.filter((each) => gives(rule, { verbs: [each], resource }))) {
          const what = `RBAC has applied the change of the permission to ${verb} ${resource}`;
          const place = role.kind === 'Role' ? role.metadata.namespace : undefined;
          await eventually(what, async () =>
            (await isAllowed(rule, verb, resource, place)) === isGiven ? true : undefined,
          );
        }
      }
    }
  }

  return {
    rules: roles.flatMap(rulesOf),
    async revoke(right) {
      revoked = right;
      for (const role of roles)
        await write(
          role,
          rulesOf(role).flatMap((rule) => without(rule, right)),
        );
      await waitForEffect(right, false);
      auditOffset = (await audit.read()).length;
    },
    async restore() {
      if (revoked === undefined) return;
      for (const role of roles) await write(role, rulesOf(role));
      await waitForEffect(revoked, true);
      revoked = undefined;
    },
    async isDenied() {
      if (revoked === undefined) return false;
      const { verbs, resource } = revoked;
      return (await audit.read()).slice(auditOffset).some(({ verb, objectRef, responseStatus }) => {
        const requested = [objectRef?.resource, objectRef?.subresource].filter(Boolean).join('/');
        return responseStatus.code === 403 && verbs.includes(verb) && requested === resource;
      });
    },
  };
}

function without(rule: PolicyRule, right: Right): PolicyRule[] {
  if (!gives(rule, right)) return [rule];
  const others = rule.resources.filter((each) => each !== right.resource);
  const verbs = rule.verbs.filter((verb) => !right.verbs.includes(verb));
  return [
    { ...rule, resources: others },
    { ...rule, resources: [right.resource], verbs },
    // The API server rejects a rule without a resource or a verb.
  ].filter((each) => each.resources.length > 0 && each.verbs.length > 0);
}
