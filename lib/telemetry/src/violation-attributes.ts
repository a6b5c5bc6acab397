import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { Violation } from '@runtime-enforcer/api/resources/violation';
import { OWNER_KINDS } from '@runtime-enforcer/api/resources/workload';
import type { ExportedEvent } from './log-export.ts';

/**
 * Returns the log attributes that say where a violation occurred. Several values appear twice: under the name that the
 * product used first, such as `node.name`, and under OpenTelemetry's name, such as `k8s.node.name`.
 */
export function toViolationAttributes(violation: Violation): ExportedEvent['attributes'] {
  const { policyName, containerName, executablePath, nodeName, workloadKind, workloadName } = violation;
  const builtIn = OWNER_KINDS.find((kind) => kind === workloadKind);
  const attributes: Writable<ExportedEvent['attributes']> = {
    'policy.name': policyName,
    'security_rule.name': policyName,
    'k8s.namespace.name': violation.namespace,
    'k8s.pod.name': violation.podName,
    'container.name': containerName,
    'k8s.container.name': containerName,
    'proc.exepath': executablePath,
    'node.name': nodeName,
    'k8s.node.name': nodeName,
    action: violation.action,
  };
  if (executablePath !== '') attributes['process.executable.path'] = executablePath;
  if (violation.caller !== undefined) attributes['caller'] = violation.caller;
  if (workloadName !== undefined) attributes['workload.name'] = workloadName;
  if (workloadKind !== undefined) attributes['workload.kind'] = workloadKind;
  if (builtIn !== undefined && workloadName !== undefined)
    attributes[`k8s.${builtIn.toLowerCase()}.name`] = workloadName;
  return attributes;
}

/**
 * Returns the log attributes for an image reference. `image` holds the whole reference. The `container.image.*`
 * attributes hold its name, tag and digest separately, as OpenTelemetry's conventions require.
 */
export function toImageAttributes(image: string): ExportedEvent['attributes'] {
  const [tagged = '', digest] = image.split('@');
  const attributes: Record<string, string | string[]> = { image, 'container.image.name': tagged };
  const colon = tagged.lastIndexOf(':');
  let name = tagged;
  // For an image without a repository, the runtime reports the image's ID, such as `sha256:1a2b`. The colon in such an
  // ID must not be taken for the start of a tag.
  if (colon > tagged.lastIndexOf('/') && !tagged.startsWith('sha256:')) {
    name = tagged.slice(0, colon);
    attributes['container.image.name'] = name;
    attributes['container.image.tags'] = [tagged.slice(colon + 1)];
  }
  if (digest !== undefined) attributes['container.image.repo_digests'] = [`${name}@${digest}`];
  return attributes;
}
