import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { API_VERSION, GROUP, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';

/** A ready-made allow-list for a well-known image, taken from the image's public Dockerfile. */
interface Preset {
  readonly name: string;
  readonly container: string;
  readonly allowed: readonly string[];
  readonly version: string;
  readonly source: string;
  /** A use of the image that starts further programs, which this preset does not allow. The user is warned of it. */
  readonly notCovered?: string;
}

const ISTIO = 'https://github.com/istio/istio/blob/eed52ebb66ad';
const ISTIO_VERSION = '1.31, commit eed52ebb66ad';

export const PRESETS: readonly Preset[] = [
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

/**
 * Builds a policy in monitor mode with the rules of one container for each named preset. Annotations record the source
 * of each preset. Throws a UsageError for an unknown preset, a conflict between presets, or an invalid name.
 */
export function policyFromPresets(
  names: readonly string[],
  { name = names[0], container }: Readonly<Record<'name' | 'container', string | undefined>>,
  { note }: Pick<Terminal, 'note'>,
): WorkloadPolicy {
  const presets = names.map(findPreset);
  const rules = new Map(
    presets.map((preset) => [container ?? preset.container, { executables: { allowed: preset.allowed } }]),
  );
  if (rules.size < presets.length)
    throw new UsageError('two of the presets would apply to the same container');
  const annotations = presets.map(
    (preset) => [`${GROUP}/list-${preset.name}`, `${preset.source} (${preset.version})`] as const,
  );
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name, annotations: Object.fromEntries(annotations) },
    spec: { mode: 'monitor', rulesByContainer: Object.fromEntries(rules) },
  });
  if (!parsed.ok) throw new UsageError(parsed.errors.map(formatFieldError).join('; '));
  for (const preset of presets)
    if (preset.notCovered) note(`warning: the preset ${preset.name} does not cover ${preset.notCovered}`);
  return parsed.value;
}

function findPreset(name: string): Preset {
  const preset = PRESETS.find((each) => each.name === name);
  if (preset !== undefined) return preset;
  throw new UsageError(
    `unknown preset ${quote(name)}; expected one of ${PRESETS.map((each) => each.name).join(', ')}`,
  );
}
