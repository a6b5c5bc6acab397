/** A resource type, described by the parts that form its URL path. */
export interface Resource {
  /** The API group, or an empty string for the core group. */
  readonly group: string;
  readonly version: string;
  /** The plural name in lower case, such as `workloadpolicies`. */
  readonly plural: string;
}

export const NAMESPACES: Resource = { group: '', version: 'v1', plural: 'namespaces' };
export const NODES: Resource = { group: '', version: 'v1', plural: 'nodes' };
export const PODS: Resource = { group: '', version: 'v1', plural: 'pods' };
export const EVENTS: Resource = { group: '', version: 'v1', plural: 'events' };
export const LEASES: Resource = { group: 'coordination.k8s.io', version: 'v1', plural: 'leases' };

/** Returns the URL path that lists a resource, either in one namespace or in the whole cluster. */
export function collectionPath(resource: Resource, namespace?: string): string {
  const { group, version, plural } = resource;
  const root = group === '' ? `/api/${version}` : `/apis/${group}/${version}`;
  const place = namespace === undefined ? '' : `/namespaces/${segment(namespace)}`;
  return `${root}${place}/${plural}`;
}

export interface ObjectReference {
  readonly resource: Resource;
  readonly namespace?: string | undefined;
  readonly name: string;
  readonly subresource?: string;
}

/**
 * Returns the URL path of one object, such as `/api/v1/namespaces/shop/pods/web`.
 *
 * @throws RangeError if the name or the namespace is empty, `.` or `..`, because the path would then lead elsewhere
 */
export function objectPath({ resource, namespace, name, subresource }: ObjectReference): string {
  const path = `${collectionPath(resource, namespace)}/${segment(name)}`;
  return subresource === undefined ? path : `${path}/${subresource}`;
}

/** Returns the name of an object for use in messages, such as `workloadpolicies shop/web`. */
export function describeReference({ resource, namespace, name }: ObjectReference): string {
  return `${resource.plural} ${namespace === undefined ? name : `${namespace}/${name}`}`;
}

function segment(name: string): string {
  if (name === '' || name === '.' || name === '..') {
    throw new RangeError(`${JSON.stringify(name)} is not the name of an object`);
  }
  return encodeURIComponent(name);
}
