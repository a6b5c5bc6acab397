import {
  type ContainerRuntime,
  hasNriByDefault,
  hasValidator,
  nriSetting,
  parseNodeRuntime,
  VALIDATOR_SINCE,
} from '@runtime-enforcer/api/platform/container-runtime';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { isReady, nodeOf } from '../cluster/components.ts';
import type { Node, Pod } from '../base/kube-types.ts';
import { counted } from '../output/named.ts';
import { filterLines } from '../output/shell-word.ts';
import { type Cause, type ClusterFacts, type Finding, itemsOf, type Known, type Problem } from './facts.ts';
import { findPullFailures } from './image-checks.ts';
import { checkExpiry, logsOf } from './installation-checks.ts';
import { withChartRepair } from './chart-repair.ts';
import { checkRefusedAgents, missingDriverCause } from './platform-checks.ts';
import { hasWorkingAgent, isInRollout, isJoining, isLeaving } from './progress.ts';
import { kubectlPrefix } from '../base/programs.ts';

/** Checks that every node has a ready agent, except during a rollout and while the node joins or leaves. */
export function checkAgents(facts: ClusterFacts): readonly Finding[] {
  const { agents, nodes, agentMetrics } = facts;
  if (!agents.ok) return [];
  const base = { check: 'agents', severity: 'error' } as const;
  const refusals = checkRefusedAgents(facts);
  if (agents.value.length === 0 && refusals.length === 0)
    return [{ ...base, subject: 'agent', ...withChartRepair(facts, 'no agent pods found') }];
  const findings: Finding[] = [...refusals];
  // `checkImages` reports pending pods without an image.
  const lacksImage = (pod: Pod): boolean =>
    pod.status?.phase === 'Pending' && findPullFailures(pod).length > 0;
  const isExpected = (agent: Pod): boolean =>
    isLeaving(nodeOf(agent), facts) ||
    (isInRollout(agent, facts) && (isJoining(nodeOf(agent), facts) || !missingDriverCause(facts, agent)));
  const isWorking = hasWorkingAgent(facts);
  const unready = agents.value.filter((each) => !isReady(each) && !lacksImage(each));
  for (const agent of unready.filter((each) => !isWorking || !isExpected(each))) {
    const advice = nriAdvice(nodes, agent);
    const samples = itemsOf(parseMetrics(agentMetrics.get(objectKey(agent))));
    const cause = missingDriverCause(facts, agent) ??
      whyNotReady(agent, samples, advice) ?? {
        message: `the pod is not ready (${reasonOf(agent)})${advice}`,
        repair: logsOf(agent),
      };
    findings.push({ ...base, subject: `agent ${objectKey(agent)} on node ${nodeOf(agent)}`, ...cause });
  }
  // If admission refuses the agent's pods, that finding already explains the nodes without an agent.
  if (refusals.length > 0) return findings;
  const covered = new Set(agents.value.map(nodeOf));
  for (const node of itemsOf(nodes)) {
    const { name } = node.metadata;
    if (covered.has(name) || isLeaving(name, facts) || isJoining(name, facts)) continue;
    findings.push({
      ...base,
      subject: `node ${name}`,
      ...withChartRepair(facts, 'the node has no agent, so no policy is enforced on it', {
        option: '--set-json',
        text: 'agent.tolerations=[{"operator":"Exists"}]',
      }),
    });
  }
  return findings;
}

function whyNotReady(agent: Pod, samples: readonly Sample[], advice: string): Cause | undefined {
  const role = samples.find(({ name, value }) => name === 'role' && value === 1)?.labels.get('role');
  if (role === 'released') {
    const message = 'enforcement was removed from the node (agent release)';
    return { message, repair: `${execIn(agent)} resume` };
  }
  return role === 'owner' ? enforcementFailures(agent, samples, advice)[0] : undefined;
}

/** Failures between the agent and the kernel or runtime. They appear before the readiness probe fails. */
function enforcementFailures(agent: Pod, samples: readonly Sample[], advice: string): Cause[] {
  const { name, namespace = '' } = agent.metadata;
  const causes: Cause[] = [];
  if (valueOf(samples, 'attached') === 0) {
    const repair = `${kubectlPrefix()} delete pod -n ${namespace} ${name}`;
    causes.push({ message: 'the BPF program was detached from the kernel', repair });
  }
  if (valueOf(samples, 'program_called') === 0) {
    const message =
      'the kernel does not call the attached program: nothing is enforced on the node; set kernel.ftrace_enabled=1 there';
    causes.push({ message, repair: `${execIn(agent)} status` });
  }
  if (valueOf(samples, 'nri_connected') === 0) {
    const message = `the agent is not connected to the container runtime, so containers start before they are bound${advice}`;
    causes.push(oversizedPods(samples) ?? { message, repair: `${execIn(agent)} check` });
  }
  return causes;
}

/** An agent cannot register while the runtime's container list exceeds the NRI message size limit. */
function oversizedPods(samples: readonly Sample[]): Cause | undefined {
  const count = valueOf(samples, 'oversized_pods') ?? 0;
  if (count === 0) return undefined;
  const largest = samples
    .filter(({ name }) => name === 'oversized_pod_environment_bytes')
    .toSorted((one, other) => other.value - one.value)
    .map(({ labels }) => ({ namespace: labels.get('namespace') ?? '', pod: labels.get('pod') ?? '' }));
  const names = largest.map(({ namespace, pod }) => `${namespace}/${pod}`);
  const rest =
    count > names.length ? [`${count - names.length} more that doctor names once these are smaller`] : [];
  const [first] = largest;
  return {
    message:
      'the container runtime cannot send its containers, because the environment variables of ' +
      `${counted(count, 'pod')} are too large (${[...names, ...rest].join(', ')}); ` +
      'until they are smaller, containers are bound about a second after their start',
    repair: first && `${kubectlPrefix()} describe pod ${first.pod} -n ${first.namespace}`,
  };
}

function runtimeOf(node: Node | undefined): ContainerRuntime | undefined {
  return parseNodeRuntime(node?.status?.nodeInfo?.containerRuntimeVersion ?? '');
}

/** A message suffix on how to enable NRI, if the runtime on the agent's node disables it by default. */
function nriAdvice(nodes: ClusterFacts['nodes'], agent: Pod): string {
  const runtime = runtimeOf(itemsOf(nodes).find(({ metadata }) => metadata.name === nodeOf(agent)));
  const setting = runtime && nriSetting(runtime);
  if (runtime === undefined || setting === undefined || hasNriByDefault(runtime) !== false) return '';
  return `; ${runtime.name} ${runtime.version ?? ''} needs ${setting.line} in ${setting.section} of its configuration`;
}

function valueOf(samples: readonly Sample[], name: string): number | undefined {
  return samples.find((sample) => sample.name === name)?.value;
}

function execIn({ metadata }: Pod): string {
  return `${kubectlPrefix()} exec -n ${metadata.namespace ?? ''} ${metadata.name} -- agent`;
}

/** Checks the metrics of ready agents. */
export function checkAgentMetrics(facts: ClusterFacts): readonly Finding[] {
  const check = 'agent-metrics';
  const scraped = itemsOf(facts.agents)
    .filter((agent) => isReady(agent) && facts.agentMetrics.has(objectKey(agent)))
    .filter((agent) => agent.metadata.deletionTimestamp === undefined && !isLeaving(nodeOf(agent), facts))
    .map((agent) => ({ agent, samples: parseMetrics(facts.agentMetrics.get(objectKey(agent))) }));
  const [first] = scraped;
  if (first !== undefined && !first.samples.ok && scraped.every(({ samples }) => !samples.ok)) {
    const message = `no metrics can be read, so enforcement cannot be verified (${first.samples.why})`;
    const repair = `${kubectlPrefix()} auth can-i get pods --subresource=proxy -n ${first.agent.metadata.namespace ?? ''}`;
    return [{ check, severity: 'warning', subject: counted(scraped.length, 'agent'), message, repair }];
  }
  return scraped.flatMap(({ agent, samples }): readonly Finding[] => {
    const subject = `agent on node ${nodeOf(agent)}`;
    if (!samples.ok)
      return [{ check, severity: 'note', subject, message: `cannot read metrics (${samples.why})` }];
    const failures = enforcementFailures(agent, samples.value, nriAdvice(facts.nodes, agent));
    const warnings = enforcementWarnings(agent, samples.value);
    const expiry = certificateProblem(samples.value, facts.nowMs);
    // The pod's volumes show the source of the certificate, and its Events show why it is missing.
    const repair = `${kubectlPrefix()} describe pod -n ${agent.metadata.namespace ?? ''} ${agent.metadata.name}`;
    const findings = failures.map((cause): Finding => ({ check, severity: 'error', subject, ...cause }));
    if (expiry !== undefined) findings.push({ check: 'certificates', subject, ...expiry, repair });
    for (const cause of warnings) findings.push({ check, severity: 'warning', subject, ...cause });
    return findings;
  });
}

function enforcementWarnings(agent: Pod, samples: readonly Sample[]): readonly Cause[] {
  const causes: Cause[] = [];
  const warn = (message: string, repair = `${execIn(agent)} check`) => causes.push({ message, repair });
  if (valueOf(samples, 'degraded') === 1) {
    const info = samples.find(({ name }) => name === 'attachment_info')?.labels;
    const how = info === undefined ? '' : ` (${info.get('kind') ?? ''} on ${info.get('kernel') ?? ''})`;
    warn(`an exec can pass unchecked on this kernel${how}; boot it with the BPF LSM (lsm=...,integrity,bpf)`);
  }
  const misses = valueOf(samples, 'recursion_misses_total') ?? 0;
  if (misses > 0)
    warn(`the kernel skipped the program ${misses} times (recursion_misses); each may be an unchecked exec`);
  const unchecked = valueOf(samples, 'containers_unchecked_total') ?? 0;
  if (unchecked > 0) {
    const message = `the container runtime started ${counted(unchecked, 'container')} that the agent had refused and could not bind: they run unchecked`;
    warn(message, `${kubectlPrefix()} get events -A --field-selector reason=ContainerUnchecked`);
  }
  if (valueOf(samples, 'export_misconfigured') === 1) {
    const { namespace = '', name } = agent.metadata;
    warn(
      'a setting or certificate of the OTLP export is invalid, so violations may not reach the collector; correct the one that the log names',
      filterLines(`${kubectlPrefix()} logs -n ${namespace} ${name}`, 'invalid'),
    );
  }
  const override = overrideIn(samples);
  if (override !== undefined)
    warn(
      `an override sets all policies on the node to ${override}`,
      `${execIn(agent)} override --mode clear`,
    );
  return causes;
}

function overrideIn(samples: readonly Sample[]): string | undefined {
  const override = samples.find(({ name }) => name === 'override_info')?.labels.get('override') ?? '';
  return override === '' || override === 'none' ? undefined : override;
}

/** Whether the metrics of the node's agent show an override, which {@link checkAgentMetrics} reports. */
export function showsOverride(facts: ClusterFacts, nodeName: string): boolean {
  return itemsOf(facts.agents).some((agent) => {
    if (nodeOf(agent) !== nodeName || !isReady(agent)) return false;
    const samples = parseMetrics(facts.agentMetrics.get(objectKey(agent)));
    return samples.ok && overrideIn(samples.value) !== undefined;
  });
}

function certificateProblem(samples: readonly Sample[], nowMs: number): Problem | undefined {
  const endSeconds = valueOf(samples, 'certificate_end_timestamp_seconds');
  if (endSeconds === 0) return { severity: 'error', message: 'the agent has no usable certificate' };
  return endSeconds === undefined ? undefined : checkExpiry(endSeconds * 1_000, nowMs);
}

/** Finds runtimes without the NRI validator, which refuses containers while no agent is connected. */
export function checkRuntimes({ nodes }: ClusterFacts): readonly Finding[] {
  const runtimes = itemsOf(nodes).flatMap((node) => runtimeOf(node) ?? []);
  return Object.entries(VALIDATOR_SINCE).flatMap(([name, since]): readonly Finding[] => {
    const old = runtimes.filter((runtime) => runtime.name === name && hasValidator(runtime) === false);
    const subject = `${counted(old.length, 'node')} with ${name} before ${since.join('.')}`;
    const message = 'containers that start while no agent is connected are bound only afterwards';
    return old.length === 0 ? [] : [{ check: 'runtime-validator', severity: 'note', subject, message }];
  });
}

/** One line for each distinct container runtime configuration, from node status and agent metrics. */
export function runtimeLines({ nodes, agents, agentMetrics }: ClusterFacts): readonly string[] {
  const agentOn = new Map(itemsOf(agents).map((agent) => [nodeOf(agent), agent]));
  const runtimes = itemsOf(nodes).map((node) => {
    const agent = agentOn.get(node.metadata.name);
    const samples = itemsOf(parseMetrics(agent && agentMetrics.get(objectKey(agent))));
    const labels = samples.find(({ name }) => name === 'container_runtime_info')?.labels;
    const runtime = runtimeOf(node);
    const known = (label: string): string => (labels?.get(label) ?? '') || 'not known';
    const identity =
      runtime === undefined ? 'not known' : `${runtime.name} ${runtime.version ?? '(version not known)'}`;
    // A connected agent proves that NRI is on. A disconnected one proves nothing.
    const nri = valueOf(samples, 'nri_connected') === 1 ? 'on' : 'not known';
    const validator = runtime !== undefined && hasValidator(runtime) === false ? 'none' : 'not known';
    const drivers = `OCI runtime ${known('oci_runtime')}, cgroup driver ${known('cgroup_driver')}`;
    return `${identity}, ${drivers}, NRI ${nri}, validator ${validator}`;
  });
  return [...Map.groupBy(runtimes, (text) => text)].map(
    ([text, alike]) => `Container runtime of ${counted(alike.length, 'node')}: ${text}`,
  );
}

function reasonOf({ status }: Pod): string {
  const reasons = status?.containerStatuses?.map(
    ({ state }) => state?.waiting?.reason ?? state?.terminated?.reason,
  );
  return reasons?.find(Boolean) ?? status?.phase ?? 'unknown';
}

/** A Prometheus sample. Its name omits the prefix `runtime_enforcer_`. */
interface Sample {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly value: number;
}

const LINE = /^runtime_enforcer_([\w:]*)(?:\{(.*)\})? (\S+)/;
const LABEL = /([a-zA-Z_]\w*)="((?:\\.|[^"\\])*)"/g;

export function parseMetrics(metrics: Known<string> | undefined): Known<readonly Sample[]> {
  if (metrics?.ok === false) return metrics;
  const samples = (metrics?.value ?? '').split('\n').flatMap((line): readonly Sample[] => {
    const [, name, labelText = '', value = ''] = LINE.exec(line) ?? [];
    if (name === undefined) return [];
    const labels = [...labelText.matchAll(LABEL)].map(
      ([, key = '', quoted = '']) => [key, quoted.replaceAll(/\\(.)/g, '$1')] as const,
    );
    return [{ name, labels: new Map(labels), value: Number(value) }];
  });
  if (samples.length === 0) return { ok: false, why: 'the response contains no agent metrics' };
  return { ok: true, value: samples };
}
