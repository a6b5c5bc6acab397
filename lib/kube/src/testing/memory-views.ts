// Which objects a read selects, and the form in which it returns them.

import type { ApiRequest } from '../api-client.ts';
import { isJsonObject, type KubeObject } from '../kube-object.ts';
import { matchesLabels } from '../label-selector.ts';
import { parseLabelSelector } from '../label-selector-text.ts';
import { NotImplementedError } from './memory-errors.ts';
import type { PrinterColumn, ServedResource } from './memory-resources.ts';

const META_VERSION = 'meta.k8s.io/v1';
/** By plural. All resources support the name and the namespace. */
const SELECTABLE_FIELDS: Readonly<Record<string, readonly string[]>> = {
  pods: ['spec.nodeName', 'status.phase'],
  events: ['source', 'reason', 'type', 'involvedObject.kind', 'involvedObject.name'],
};

/** Whether an object matches the label selector and the field selector of a request. */
export function createSelector(
  { plural }: ServedResource,
  { query = {} }: ApiRequest,
): (object: KubeObject) => boolean {
  const labels = parseLabelSelector(String(query['labelSelector'] ?? ''));
  const supported = ['metadata.name', 'metadata.namespace', ...(SELECTABLE_FIELDS[plural] ?? [])];
  const terms = String(query['fieldSelector'] ?? '').split(',');
  const fields = terms.filter(Boolean).map((term) => {
    const [, field = '', operator, value] = /^([\w.]+)(!=|==?)([^\\]*)$/.exec(term) ?? [];
    if (!supported.includes(field)) throw new NotImplementedError(`the field selector ${term} for ${plural}`);
    return (object: KubeObject) => (selectedValue(object, field) === value) === (operator !== '!=');
  });
  return (object) => matchesLabels(labels, object.metadata.labels) && fields.every((test) => test(object));
}

function selectedValue(object: KubeObject, field: string): unknown {
  if (field === 'source') return valueAt(object, '.source.component') ?? object['reportingComponent'] ?? '';
  return valueAt(object, `.${field}`) ?? '';
}

/** The response for one object, or the object of a watch event. */
export function toObjectView(resource: ServedResource, request: ApiRequest, object: KubeObject): object {
  const { metadata } = object;
  if (request.as === undefined) return object;
  if (request.as === 'PartialObjectMetadata') return { apiVersion: META_VERSION, kind: request.as, metadata };
  if (request.as !== 'Table') throw new NotImplementedError(`one object as ${request.as}`);
  return toTable(resource, request, [object], { resourceVersion: metadata.resourceVersion });
}

/** The response for a list. */
export function toListView(
  resource: ServedResource,
  request: ApiRequest,
  objects: readonly KubeObject[],
  metadata: object,
): object {
  if (request.as === 'Table') return toTable(resource, request, objects, metadata);
  if (request.as === 'PartialObjectMetadataList') {
    const items = objects.map((each) =>
      toObjectView(resource, { ...request, as: 'PartialObjectMetadata' }, each),
    );
    return { apiVersion: META_VERSION, kind: request.as, metadata, items };
  }
  if (request.as !== undefined) throw new NotImplementedError(`a list as ${request.as}`);
  // The items of a built-in list do not state their kind.
  const items = resource.isCustom
    ? objects
    : objects.map((each) => ({ ...each, apiVersion: undefined, kind: undefined }));
  return { apiVersion: resource.apiVersion, kind: `${resource.kind}List`, metadata, items };
}

function toTable(
  { plural, columns = [] }: ServedResource,
  { query }: ApiRequest,
  objects: readonly KubeObject[],
  metadata: object,
): object {
  // A table of pods has only their names here, which a real API server also puts into the first column.
  if ((columns.length === 0 && plural !== 'pods') || query?.['includeObject'] !== 'None')
    throw new NotImplementedError(`a table of ${plural}, other than printer columns without objects`);
  const all = [{ name: 'Name', type: 'string', jsonPath: '.metadata.name' }, ...columns];
  return {
    apiVersion: META_VERSION,
    kind: 'Table',
    metadata,
    columnDefinitions: all.map(({ name, type }) => ({ name, type })),
    rows: objects.map((object) => ({ cells: all.map((column) => toCell(object, column)), object: null })),
  };
}

function toCell(object: KubeObject, { type, jsonPath }: PrinterColumn): unknown {
  if (type === 'date') throw new NotImplementedError('printer columns of the type date');
  const value = valueAt(object, jsonPath) ?? null;
  return type === 'string' && typeof value === 'number' ? String(value) : value;
}

/** @param path such as `.metadata.labels.example\.com/name` */
function valueAt(object: KubeObject, path: string): unknown {
  if (path.includes('[')) throw new NotImplementedError(`the JSONPath ${path}`);
  let value: unknown = object;
  for (const name of path.split(/(?<!\\)\./).slice(1))
    value = isJsonObject(value) ? value[name.replaceAll('\\', '')] : undefined;
  return value;
}
