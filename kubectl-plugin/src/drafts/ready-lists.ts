import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { API_VERSION, GROUP, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';

/** The programs that a public Dockerfile installs and starts. */
interface ReadyList {
  readonly name: string;
  readonly container: string;
  readonly allowed: readonly string[];
  readonly version: string;
  readonly source: string;
  /** A use that starts more programs. */
  readonly notCovered?: string;
}

const ISTIO = 'https://github.com/istio/istio/blob/eed52ebb66ad';
const ISTIO_VERSION = '1.31, commit eed52ebb66ad';

export const READY_LISTS: readonly ReadyList[] = [
  {
    name: 'cloud-sql-proxy',
    container: 'cloud-sql-proxy',
    allowed: ['/cloud-sql-proxy'],
    version: '2.28.2',
    source: 'https://github.com/GoogleCloudPlatform/cloud-sql-proxy/blob/v2.28.2/Dockerfile',
    notCovered: 'FUSE mode',
  },
  {
    name: 'csi-livenessprobe',
    container: 'liveness-probe',
    allowed: ['/livenessprobe'],
    version: 'commit 477cad54f38a',
    source: 'https://github.com/kubernetes-csi/livenessprobe/blob/477cad54f38a/Dockerfile',
  },
  {
    name: 'csi-node-driver-registrar',
    container: 'node-driver-registrar',
    allowed: ['/csi-node-driver-registrar'],
    version: 'commit 5d957049fef9',
    source: 'https://github.com/kubernetes-csi/node-driver-registrar/blob/5d957049fef9/Dockerfile',
  },
  {
    name: 'fluent-bit',
    container: 'fluent-bit',
    allowed: ['/fluent-bit/bin/fluent-bit'],
    version: '4.2.1, commit 4578d1e76753',
    source: 'https://github.com/fluent/fluent-bit/blob/4578d1e76753/dockerfiles/Dockerfile',
  },
  {
    name: 'istio-cni',
    container: 'install-cni',
    allowed: ['/usr/local/bin/install-cni'],
    version: ISTIO_VERSION,
    source: `${ISTIO}/cni/deployments/kubernetes/Dockerfile.install-cni`,
    notCovered: 'the firewall tools that ambient mode and pod repair start',
  },
  {
    name: 'istio-proxy',
    container: 'istio-proxy',
    allowed: ['/usr/local/bin/envoy', '/usr/local/bin/pilot-agent'],
    version: ISTIO_VERSION,
    source: `${ISTIO}/pilot/docker/Dockerfile.proxyv2`,
    notCovered: 'the container istio-init',
  },
  {
    name: 'istio-ztunnel',
    container: 'istio-proxy',
    allowed: ['/usr/local/bin/ztunnel'],
    version: ISTIO_VERSION,
    source: `${ISTIO}/pilot/docker/Dockerfile.ztunnel`,
  },
];

/** A policy in monitor mode with a container for each list, and an annotation with its source. Throws a UsageError. */
export function policyFromLists(
  names: readonly string[],
  { name = names[0], container }: Readonly<Record<'name' | 'container', string | undefined>>,
  { note }: Pick<Terminal, 'note'>,
): WorkloadPolicy {
  const lists = names.map(findList);
  const rules = new Map(
    lists.map((list) => [container ?? list.container, { executables: { allowed: list.allowed } }]),
  );
  if (rules.size < lists.length) throw new UsageError('two of the lists would apply to the same container');
  const annotations = lists.map(
    (list) => [`${GROUP}/list-${list.name}`, `${list.source} (${list.version})`] as const,
  );
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name, annotations: Object.fromEntries(annotations) },
    spec: { mode: 'monitor', rulesByContainer: Object.fromEntries(rules) },
  });
  if (!parsed.ok) throw new UsageError(parsed.errors.map(formatFieldError).join('; '));
  for (const list of lists)
    if (list.notCovered) note(`warning: the list ${list.name} does not cover ${list.notCovered}`);
  return parsed.value;
}

function findList(name: string): ReadyList {
  const list = READY_LISTS.find((each) => each.name === name);
  if (list !== undefined) return list;
  throw new UsageError(
    `unknown list ${quote(name)}; expected one of ${READY_LISTS.map((each) => each.name).join(', ')}`,
  );
}
