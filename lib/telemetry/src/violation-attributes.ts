// Builds attributes of the exported log records. Users map the attributes to the Elastic Common Schema (ECS) or to the
// Open Cybersecurity Schema Framework (OCSF) in their own pipelines, as follows:
//
//   Attribute             ECS                                OCSF
//   proc.exepath          process.executable                 process.file.path
//   process.pid           process.pid                        process.pid
//   process.parent.name   process.parent.name                actor.process.name
//   caller, if a path     process.parent.executable          actor.process.file.path
//   process.command_args  process.args                       process.cmd_line, joined
//   user.id, a string     user.id                            process.user.uid
//   policy.name           rule.name                          policy.name
//   node.name             host.name                          device.hostname
//   container.name        container.name                     process.container.name
//   container.id          container.id                       process.container.uid
//   container.image.name  container.image.name               process.container.image.name
//   k8s.namespace.name    orchestrator.namespace             unmapped
//   k8s.pod.name          orchestrator.resource.name         unmapped
//   k8s.pod.uid           orchestrator.resource.id           process.container.pod_uuid
//   workload.kind         orchestrator.resource.parent.type  unmapped
//   workload.name         labels                             unmapped
//   denied: true          event.type: denied                 action_id: 2, disposition_id: 2
//   denied: false         event.type: allowed                action_id: 3, disposition_id: 15
//   reason                event.reason                       status_detail
//   count                 labels                             count
//   log.record.uid        event.id                           metadata.uid
//
// ECS also needs the event categories `process` and `intrusion_detection`. OCSF also needs `class_uid: 1007`,
// `activity_id: 1` and the profile `security_control`.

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
