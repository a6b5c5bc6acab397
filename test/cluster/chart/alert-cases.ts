import { END_NOTICE_MS } from '@runtime-enforcer/api/policy/exceptions/exception-ends';

/** Samples by series name and labels, in promtool notation, one per minute. */
export type SeriesValues = Readonly<Record<string, string>>;

/** Series that must fire an alert, and similar series that must not. */
export interface AlertCase {
  readonly alert: string;
  /** Evaluation time. */
  readonly atMinute: number;
  readonly fires: SeriesValues;
  /** Each is evaluated separately, and must not fire until that time. */
  readonly quiet: readonly SeriesValues[];
  /** A history that would remove the cause of the alert. */
  readonly withoutHistory?: string;
}

const POLICY = 'k8s_namespace_name="shop", policy_name="deploy-web"';
const PAUSE_LIMIT =
  'runtime_enforcer_pause_limit_timestamp_seconds{k8s_namespace_name="shop", covers="every container in namespace shop"}';
export const AGENT = 'node="n1", pod="agent-1"';
export const DAEMON_SET = 'namespace="RELEASE-NAMESPACE", daemonset="AGENT-DAEMONSET"';
export const AGENT_POD =
  'namespace="RELEASE-NAMESPACE", created_by_kind="DaemonSet", created_by_name="AGENT-DAEMONSET"';
export const SYNCED = 'runtime_enforcer_controller_violations_synced';
export const agentReady = (pod: string, namespace = 'RELEASE-NAMESPACE'): string =>
  `kube_pod_status_ready{namespace="${namespace}", pod="${pod}", condition="true"}`;
const excludedPods = (reason: string): string =>
  `runtime_enforcer_pods_on_excluded_nodes{k8s_namespace_name="shop", reason="${reason}"}`;
const gatePassed = (reason: string): string =>
  `runtime_enforcer_gate_passed_containers_total{${AGENT}, reason="${reason}"}`;
const gateState = (state: string): string => `runtime_enforcer_gate_state_info{${AGENT}, state="${state}"}`;
const RUNTIME_CONNECTED = { [`runtime_enforcer_nri_connected{${AGENT}}`]: '1x20' };
const MINER = {
  k8s_namespace_name: 'shop',
  policy_name: 'cluster-policy',
  workload_kind: 'Deployment',
  workload: 'web',
  container_name: 'app',
  executable: '/tmp/miner',
  caller: '/usr/bin/node',
  reason: 'Changed',
  file_state: 'Created',
  loaded_as: 'Program',
  outcome: 'denied',
  mode: 'protect',
  cause: 'droppedProgram',
  severity: 'critical',
};
/** The series of a denied miner, with some labels replaced. */
export function violation(labels: Readonly<Record<string, string>> = {}): string {
  const pairs = Object.entries({ ...MINER, ...labels }).map(
    ([name, value]) => `${name}=${JSON.stringify(value)}`,
  );
  return `runtime_enforcer_violation_last_timestamp_seconds{${pairs.join(', ')}}`;
}
const certificate = `runtime_enforcer_certificate_end_timestamp_seconds{certificate="grpc", ${AGENT}}`;
/** Without a policy, the series of the workload as a whole. */
function protection(
  workload: string,
  policy = '',
  { namespace = 'shop', pod = 'c1', kind = 'Deployment' } = {},
): string {
  const ofPolicy = policy === '' ? '' : `, policy_name="${policy}"`;
  return `runtime_enforcer_workload_protection{k8s_namespace_name="${namespace}", workload_kind="${kind}", workload="${workload}", pod="${pod}"${ofPolicy}}`;
}
const ofCronJob = (policy = '') => protection('report', policy, { kind: 'CronJob' });
const LOST_WORKLOADS = 'runtime_enforcer_workloads_lost_protection{k8s_namespace_name="shop"}';
const startupTaint = (node: string) => `runtime_enforcer_controller_startup_taint{node_name="${node}"}`;
const exceptionEnd = (announced: boolean) =>
  `runtime_enforcer_exception_end_timestamp_seconds{${POLICY}, covers="every container", announced="${announced}"}`;
const SILENT = 'runtime_enforcer_controller_silent_node{node_name="n1"}';
const UNREACHABLE = 'kube_node_status_condition{node="n1", condition="Ready", status="unknown"}';
const UNAVAILABLE = `kube_daemonset_status_number_unavailable{${DAEMON_SET}}`;
const REPORTING = 'runtime_enforcer_controller_agents{state="reporting"}';
const COLLECTOR_UP = 'up{namespace="RELEASE-NAMESPACE", service="COLLECTOR-SERVICE"}';
const STARTED = `runtime_enforcer_start_time_seconds{${AGENT}}`;
const HOUR_SECONDS = 3_600;
const DAY_SECONDS = 86_400;
const OLD_AGENT = { [STARTED]: `${-DAY_SECONDS}` };
/** A node and the pod of its agent, whose readiness has these samples. */
const nodeWithAgent = (readiness: string): SeriesValues => ({
  'kube_node_info{node="n1"}': '1',
  [`kube_pod_info{${AGENT_POD}, node="n1", pod="AGENT-DAEMONSET-a"}`]: '1',
  [agentReady('AGENT-DAEMONSET-a')]: readiness,
});
const TWO_AGENTS = {
  [`runtime_enforcer_role{${AGENT}, role="owner"}`]: '1',
  'runtime_enforcer_role{node="n1", pod="agent-2", role="standby"}': '1',
};
const NOT_READY = {
  [agentReady('AGENT-DAEMONSET-a')]: '0',
  [`kube_pod_info{${AGENT_POD}, node="n1", pod="AGENT-DAEMONSET-a"}`]: '1',
};

/** Adds the label `cluster` to the series with matching names. */
export function inCluster(cluster: string, series: SeriesValues, names = /^/): SeriesValues {
  const entries = Object.entries(series).map(([name, values]): [string, string] => {
    if (!names.test(name)) return [name, values];
    const label = `cluster="${cluster}"`;
    return [name.includes('{') ? name.replace('{', `{${label}, `) : `${name}{${label}}`, values];
  });
  return Object.fromEntries(entries);
}

/** The cases of an agent's counter. Prometheus begins to scrape an agent that counted three events a day ago. */
function counter(alert: string, series: string): AlertCase[] {
  const newAgent = { [STARTED]: '_x18 1020', [series]: '_x18 7' };
  return [
    {
      alert,
      atMinute: 20,
      fires: { ...OLD_AGENT, [series]: '3x18 4' },
      quiet: [{ ...OLD_AGENT, [series]: '3' }],
    },
    // The counter starts above zero.
    { alert, atMinute: 20, fires: newAgent, quiet: [{ ...newAgent, [series]: '_x18 0' }] },
    {
      // The event falls into half an hour without samples.
      alert,
      atMinute: 36,
      fires: { ...OLD_AGENT, [series]: '3x4 _x30 4' },
      quiet: [{ ...OLD_AGENT, [series]: '3x4 _x30 3' }],
    },
  ];
}

/** The kernel's counter of misses, when a second agent has taken over the node. */
function missesAfterRollout(count: number): SeriesValues {
  const next = 'node="n1", pod="agent-2"';
  return {
    ...OLD_AGENT,
    [`runtime_enforcer_program_misses_total{${AGENT}, program="check_lsm"}`]: '3x15 stale',
    [`runtime_enforcer_program_misses_total{${next}, program="check_lsm"}`]: `_x18 ${count}`,
    [`runtime_enforcer_start_time_seconds{${next}}`]: '_x18 1020',
    [`runtime_enforcer_attachment_info{${next}, adopted="adopted"}`]: '_x18 1',
  };
}

/** A degraded node on which the kernel skips these programs. The sum also rises for a check that only learning needs. */
function missesOf(...skipped: readonly string[]): SeriesValues {
  const programs = ['check_fmod_ret', 'check_copy', 'check_late_copy', 'mmap', 'mprotect'];
  return {
    ...OLD_AGENT,
    [`runtime_enforcer_recursion_misses_total{${AGENT}}`]: '15x18 18',
    ...Object.fromEntries(
      programs.map((program) => [
        `runtime_enforcer_program_misses_total{${AGENT}, program="${program}"}`,
        skipped.includes(program) ? '3x18 4' : '3',
      ]),
    ),
  };
}

/** The first case of each alert is also tested under every history. A series continues with its last sample. */
export const ALERT_CASES: readonly AlertCase[] = [
  {
    alert: 'RuntimeEnforcerExecutableDenied',
    atMinute: 10,
    fires: { [SYNCED]: '1', [violation()]: '_x10 590' },
    quiet: [
      { [SYNCED]: '1', [violation()]: `${-HOUR_SECONDS}` },
      { [SYNCED]: '1', [violation({ outcome: 'ran' })]: '_x5 290' },
    ],
  },
  {
    alert: 'RuntimeEnforcerExecutableNotAllowed',
    atMinute: 10,
    fires: { [SYNCED]: '1', [violation({ outcome: 'ran' })]: '_x9 530' },
    quiet: [
      { [SYNCED]: '1', [violation({ outcome: 'ran' })]: `${-HOUR_SECONDS}` },
      // The status of the policy that denied it is written later.
      { [SYNCED]: '1', [violation({ outcome: 'ran' })]: '_x2 110 stale', [violation()]: '_x3 110' },
    ],
  },
  {
    alert: 'RuntimeEnforcerViolationsOmitted',
    atMinute: 10,
    fires: {
      'runtime_enforcer_violation_series_omitted{k8s_namespace_name="shop", severity="critical"}': '_x8 4',
    },
    quiet: [{ [SYNCED]: '1', [violation()]: '0' }],
  },
  {
    alert: 'RuntimeEnforcerViolationsOpen',
    atMinute: 70,
    fires: { [`runtime_enforcer_active_violations{${POLICY}}`]: '2+0x90' },
    quiet: [
      { [`runtime_enforcer_active_violations{${POLICY}}`]: '0+0x90' },
      { [`runtime_enforcer_active_violations{${POLICY}}`]: '2+0x40 0+0x50' },
    ],
  },
  {
    alert: 'RuntimeEnforcerExceptionEnding',
    atMinute: 10,
    fires: { [exceptionEnd(true)]: `${END_NOTICE_MS / 1_000}` },
    quiet: [
      { [exceptionEnd(true)]: `${2 * DAY_SECONDS}+0x20` },
      { [exceptionEnd(false)]: `${HOUR_SECONDS}` },
    ],
  },
  {
    alert: 'RuntimeEnforcerPausedTooLong',
    atMinute: 20,
    fires: { [PAUSE_LIMIT]: '600' },
    quiet: [
      { [PAUSE_LIMIT]: `${HOUR_SECONDS}` },
      // One pause of the longest permitted time, which Prometheus sees end a little late.
      { [PAUSE_LIMIT]: '600x11 stale' },
      // A new pause after a break.
      { [PAUSE_LIMIT]: `300x3 stale _x7 ${HOUR_SECONDS}` },
    ],
  },
  {
    alert: 'RuntimeEnforcerPausedTooLong',
    atMinute: 20,
    // A new leader knows only the latest renewal.
    fires: { [PAUSE_LIMIT]: `600x4 stale _ ${HOUR_SECONDS}` },
    quiet: [],
  },
  {
    alert: 'RuntimeEnforcerAgentDown',
    atMinute: 10,
    fires: { ...NOT_READY, [UNAVAILABLE]: '1' },
    quiet: [
      // A rolling update.
      { ...NOT_READY, [agentReady('AGENT-DAEMONSET-a')]: '0x2 1', [UNAVAILABLE]: '1x2 0' },
      // The previous agent runs while the next one waits for room.
      { ...NOT_READY, [UNAVAILABLE]: '0' },
      { ...NOT_READY, [UNAVAILABLE]: '1', [UNREACHABLE]: '1' },
      { [agentReady('AGENT-DAEMONSET-a', 'other')]: '0', [agentReady('controller-a')]: '0' },
    ],
  },
  {
    alert: 'RuntimeEnforcerAgentDown',
    atMinute: 10,
    fires: { [agentReady('AGENT-DAEMONSET-a')]: '0' },
    quiet: [{ [agentReady('AGENT-DAEMONSET-a')]: '1' }],
  },
  {
    alert: 'RuntimeEnforcerNodeWithoutAgent',
    atMinute: 15,
    fires: {
      ...nodeWithAgent('1'),
      // A kubelet can report any operating system.
      'kube_node_info{node="n2", os_image="Windows Server 2022 Datacenter"}': '1+0x20',
      runtime_enforcer_controller_leader: '1+0x20',
      'kube_pod_info{namespace="other", created_by_kind="DaemonSet", created_by_name="AGENT-DAEMONSET", node="n2"}':
        '1+0x20',
    },
    quiet: [
      nodeWithAgent('1'),
      { 'kube_node_info{node="n3", os_image="Windows Server 2022 Datacenter"}': '1+0x20' },
      {
        'kube_node_info{node="fargate-1"}': '1+0x20',
        'runtime_enforcer_controller_excluded_node{node="n1", node_name="fargate-1", reason="Fargate"}':
          '1+0x20',
      },
    ],
  },
  {
    // The agent is ready for a minute between its crashes.
    alert: 'RuntimeEnforcerNodeWithoutAgent',
    atMinute: 15,
    fires: { ...nodeWithAgent('1 0x3 1 0x3 1 0x3 1 0x3 1'), [UNAVAILABLE]: '1' },
    quiet: [
      // The node joins slowly, or is unreachable.
      nodeWithAgent('_x5 0x3 1'),
      { ...nodeWithAgent('0'), [UNREACHABLE]: '1' },
      // The kubelet rejects the next agent, while the previous one still runs.
      { ...nodeWithAgent('1'), [`kube_pod_info{${AGENT_POD}, node="n1", pod="AGENT-DAEMONSET-b"}`]: '1' },
      // Prometheus drops the readiness of pods.
      nodeWithAgent('_'),
    ],
  },
  {
    // The program is reattached after a minute.
    alert: 'RuntimeEnforcerAgentDetached',
    atMinute: 8,
    fires: { [`runtime_enforcer_attached{${AGENT}}`]: '1+0x5 0+0x0 1+0x10' },
    quiet: [
      { [`runtime_enforcer_attached{${AGENT}}`]: '1+0x20' },
      // The node is being released.
      {
        [`runtime_enforcer_attached{${AGENT}}`]: '1+0x5 0+0x0 stale',
        [`runtime_enforcer_role{${AGENT}, role="released"}`]: '0+0x6 1+0x10',
      },
    ],
  },
  {
    alert: 'RuntimeEnforcerProgramNotCalled',
    atMinute: 5,
    fires: { [`runtime_enforcer_program_called{${AGENT}}`]: '0+0x10' },
    quiet: [{ [`runtime_enforcer_program_called{${AGENT}}`]: '1+0x10' }],
  },
  {
    alert: 'RuntimeEnforcerNodeReleased',
    atMinute: 5,
    fires: { [`runtime_enforcer_role{${AGENT}, role="released"}`]: '1+0x10' },
    quiet: [
      { [`runtime_enforcer_role{${AGENT}, role="released"}`]: '0+0x10' },
      { [`runtime_enforcer_role{${AGENT}, role="standby"}`]: '1+0x10' },
    ],
  },
  {
    alert: 'RuntimeEnforcerPoliciesOverridden',
    atMinute: 5,
    fires: { [`runtime_enforcer_override_info{${AGENT}, override="monitor"}`]: '1+0x10' },
    quiet: [{ [`runtime_enforcer_override_info{${AGENT}, override="none"}`]: '1+0x10' }],
  },
  {
    alert: 'RuntimeEnforcerRuntimeDisconnected',
    atMinute: 5,
    fires: { [`runtime_enforcer_nri_connected{${AGENT}}`]: '0+0x10' },
    quiet: [
      { [`runtime_enforcer_nri_connected{${AGENT}}`]: '1+0x10' },
      // The runtime restarts.
      { [`runtime_enforcer_nri_connected{${AGENT}}`]: '1+0x3 0+0x0 1+0x10' },
    ],
  },
  {
    alert: 'RuntimeEnforcerNodeDegraded',
    atMinute: 10,
    fires: { [`runtime_enforcer_degraded{${AGENT}}`]: '1+0x20' },
    quiet: [{ [`runtime_enforcer_degraded{${AGENT}}`]: '0+0x20' }],
  },
  {
    alert: 'RuntimeEnforcerExecChecksMissed',
    atMinute: 20,
    fires: missesOf('check_fmod_ret', 'check_copy', 'check_late_copy'),
    quiet: [
      missesOf('check_fmod_ret', 'check_copy'),
      missesOf('check_copy', 'check_late_copy'),
      missesOf('check_fmod_ret'),
      missesOf(),
    ],
  },
  { alert: 'RuntimeEnforcerExecChecksMissed', atMinute: 20, fires: missesOf('mmap'), quiet: [missesOf()] },
  // Before Linux 6.2, the kernel can skip the LSM program, which has no copy.
  ...counter(
    'RuntimeEnforcerExecChecksMissed',
    `runtime_enforcer_program_misses_total{${AGENT}, program="check_lsm"}`,
  ),
  ...counter('RuntimeEnforcerContainersRefused', `runtime_enforcer_containers_refused_total{${AGENT}}`),
  {
    alert: 'RuntimeEnforcerExecChecksMissed',
    atMinute: 20,
    fires: missesAfterRollout(5),
    quiet: [missesAfterRollout(3)],
  },
  ...counter('RuntimeEnforcerContainersUnenforced', `runtime_enforcer_containers_bound_late_total{${AGENT}}`),
  ...counter(
    'RuntimeEnforcerContainersUnenforced',
    `runtime_enforcer_containers_failed_open_total{${AGENT}}`,
  ),
  ...counter('RuntimeEnforcerContainersUnenforced', gatePassed('exempt')),
  ...counter('RuntimeEnforcerGateOpened', gatePassed('limit')),
  ...counter('RuntimeEnforcerGateOpened', gatePassed('daemon-set')),
  {
    alert: 'RuntimeEnforcerGateOpened',
    atMinute: 20,
    fires: { ...OLD_AGENT, [gatePassed('no-agent-pod')]: '0x18 1' },
    quiet: ['exempt', 'undecided', 'released'].map((reason) => ({
      ...OLD_AGENT,
      [gatePassed(reason)]: '0x18 1',
    })),
  },
  {
    alert: 'RuntimeEnforcerGateOpened',
    atMinute: 10,
    fires: { ...RUNTIME_CONNECTED, [gateState('disconnected')]: '1x20' },
    quiet: [
      { ...RUNTIME_CONNECTED, [gateState('closed')]: '1x20' },
      { ...RUNTIME_CONNECTED, [gateState('fail-open')]: '1x20' },
      // The gate connects a moment after the agent.
      { ...RUNTIME_CONNECTED, [gateState('disconnected')]: '1 stale', [gateState('closed')]: '_ 1x20' },
      // RuntimeEnforcerRuntimeDisconnected reports this.
      { [`runtime_enforcer_nri_connected{${AGENT}}`]: '0x20', [gateState('disconnected')]: '1x20' },
      {
        ...RUNTIME_CONNECTED,
        [`runtime_enforcer_gate_reboot_info{${AGENT}, coverage="not-installed"}`]: '1x20',
      },
    ],
  },
  ...counter(
    'RuntimeEnforcerRecordsDropped',
    `runtime_enforcer_drops_total{${AGENT}, place="violation_ring"}`,
  ),
  ...counter(
    'RuntimeEnforcerRecordsDropped',
    `runtime_enforcer_export_lost_records_total{${AGENT}, reason="queue_full"}`,
  ),
  {
    alert: 'RuntimeEnforcerPolicyNotReady',
    atMinute: 10,
    fires: { [`runtime_enforcer_policies{${AGENT}, state="failed"}`]: '1+0x20' },
    quiet: [
      { [`runtime_enforcer_policies{${AGENT}, state="failed"}`]: '0+0x20' },
      { [`runtime_enforcer_policies{${AGENT}, state="ready"}`]: '9+0x20' },
    ],
  },
  {
    alert: 'RuntimeEnforcerClusterPolicyFailed',
    atMinute: 10,
    fires: { 'runtime_enforcer_cluster_policy_namespaces{policy_name="images", state="failed"}': '1+0x20' },
    quiet: [
      { 'runtime_enforcer_cluster_policy_namespaces{policy_name="images", state="failed"}': '0+0x20' },
      { 'runtime_enforcer_cluster_policy_namespaces{policy_name="images", state="overridden"}': '3+0x20' },
    ],
  },
  {
    // Another workload gains its protection at the same time.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 30,
    fires: { [protection('web')]: '1x10 0', [protection('cart')]: '0x10 1' },
    quiet: [
      // The workload is deleted, or its node does not report, while an unprotected workload starts.
      { [protection('web')]: '1x10 stale', [protection('cart')]: '_x11 0' },
      { [protection('web')]: '1x10 stale', [protection('web', '', { namespace: 'other' })]: '_x11 0' },
      // The workload is protected again after a few minutes.
      { [protection('web')]: '1x10 0x6 1' },
      { [protection('web')]: '0' },
    ],
  },
  {
    // Another policy keeps the workload protected.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 30,
    fires: { [protection('web')]: '1', [protection('web', 'deploy-web')]: '1x10 stale' },
    quiet: [{ [protection('web')]: '1x10 stale', [protection('web', 'deploy-web')]: '1x10 stale' }],
  },
  {
    // The leader changes at the same time.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 30,
    fires: { [protection('web')]: '1x10 stale', [protection('web', '', { pod: 'c2' })]: '_x11 0' },
    quiet: [{ [protection('web')]: '1x10 stale', [protection('web', '', { pod: 'c2' })]: '_x11 1' }],
  },
  {
    // Each run of an hourly CronJob is scraped only once.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 67,
    fires: { [ofCronJob()]: '1 stale _x58 0 stale' },
    quiet: [
      { [ofCronJob()]: '1 stale _x58 1 stale' },
      { [ofCronJob()]: '0 stale _x58 0 stale' },
      { [ofCronJob()]: '1 stale' },
    ],
  },
  {
    // Another policy keeps the short runs of a CronJob protected.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 22,
    fires: { [ofCronJob()]: '1 stale _x13 1 stale', [ofCronJob('report')]: '1 stale' },
    quiet: [{ [ofCronJob()]: '1 stale _x13 1 stale', [ofCronJob('report')]: '1 stale _x13 1 stale' }],
  },
  {
    // The workload has no series of its own.
    alert: 'RuntimeEnforcerWorkloadLostProtection',
    atMinute: 30,
    fires: { [LOST_WORKLOADS]: '0x15 1' },
    quiet: [{ [LOST_WORKLOADS]: '0' }, { [LOST_WORKLOADS]: '0x15 1x2 0' }],
  },
  ...['NodeSelector', 'Affinity'].map((reason) => ({
    alert: 'RuntimeEnforcerPodOnExcludedNode',
    atMinute: 10,
    fires: { [excludedPods(reason)]: '1+0x20' },
    quiet: ['Windows', 'Fargate', 'VirtualKubelet'].map((platform) => ({
      [excludedPods(platform)]: '1+0x20',
    })),
  })),
  ...counter('RuntimeEnforcerLearningFull', `runtime_enforcer_learned_paths_refused_total{${AGENT}}`),
  {
    alert: 'RuntimeEnforcerNoController',
    atMinute: 10,
    fires: { 'runtime_enforcer_controller_leader{pod="c1"}': '0+0x20' },
    quiet: [
      {
        'runtime_enforcer_controller_leader{pod="c1"}': '0+0x20',
        'runtime_enforcer_controller_leader{pod="c2"}': '1+0x20',
      },
    ],
  },
  {
    alert: 'RuntimeEnforcerNodeTainted',
    atMinute: 12,
    fires: { [startupTaint('n1')]: '1+0x20' },
    // Under an autoscaler, some node may always be joining.
    quiet: [
      {
        [startupTaint('n1')]: '1+0x6 stale',
        [startupTaint('n2')]: '_x5 1+0x4 stale',
        [startupTaint('n3')]: '_x9 1+0x4 stale',
      },
    ],
  },
  {
    alert: 'RuntimeEnforcerAgentsSilent',
    atMinute: 10,
    fires: { [SILENT]: '1' },
    quiet: [{ [SILENT]: '1x2 stale' }, { [SILENT]: '1', [UNREACHABLE]: '1' }],
  },
  {
    alert: 'RuntimeEnforcerStatusBehind',
    atMinute: 15,
    fires: { runtime_enforcer_controller_oldest_unstored_entry_seconds: '400+60x20' },
    quiet: [{ runtime_enforcer_controller_oldest_unstored_entry_seconds: '30+0x20' }],
  },
  {
    // The controller has discarded the reports for a status that it cannot write.
    alert: 'RuntimeEnforcerStatusBehind',
    atMinute: 15,
    fires: { 'runtime_enforcer_controller_entries_refused_total{reason="NotStored"}': '0x7 1' },
    quiet: [
      { 'runtime_enforcer_controller_entries_refused_total{reason="NotStored"}': '3' },
      { 'runtime_enforcer_controller_entries_refused_total{reason="UnknownPod"}': '0+1x20' },
    ],
  },
  {
    // The certificate is missing.
    alert: 'RuntimeEnforcerCertificateEnding',
    atMinute: 20,
    fires: { [certificate]: '0+0x30' },
    quiet: [{ [certificate]: `0+0x10 ${5 * DAY_SECONDS}+0x30` }],
  },
  {
    // A one-day certificate, renewed after two thirds of its lifetime.
    alert: 'RuntimeEnforcerCertificateEnding',
    atMinute: 1_200,
    fires: { [certificate]: `${DAY_SECONDS}+0x1210` },
    quiet: [
      { [certificate]: `${DAY_SECONDS}+0x960 ${(5 / 3) * DAY_SECONDS}+0x300` },
      { [certificate]: `${5 * DAY_SECONDS}+0x1210` },
    ],
  },
  {
    // A certificate for a year is replaced by one with a much shorter lifetime.
    alert: 'RuntimeEnforcerCertificateEnding',
    atMinute: 1_200,
    fires: { [certificate]: `${365 * DAY_SECONDS}+0x90 ${DAY_SECONDS}+0x1120` },
    quiet: [
      { [certificate]: `${365 * DAY_SECONDS}+0x90 ${60 * DAY_SECONDS}+0x1120` },
      { [certificate]: `${365 * DAY_SECONDS}+0x600 ${1.5 * DAY_SECONDS}+0x610` },
    ],
  },
  {
    // A certificate for a year goes missing.
    alert: 'RuntimeEnforcerCertificateEnding',
    atMinute: 90,
    fires: { [certificate]: `${365 * DAY_SECONDS}+0x70 0+0x30` },
    quiet: [{ [certificate]: `${365 * DAY_SECONDS}+0x100` }],
  },
  {
    alert: 'RuntimeEnforcerViolationMetricsMissing',
    atMinute: 12,
    fires: { [SYNCED]: '0' },
    quiet: [{ [SYNCED]: '1' }, { [SYNCED]: '0x2 1' }],
  },
  {
    alert: 'RuntimeEnforcerNodeMetricsMissing',
    atMinute: 12,
    fires: { [REPORTING]: '2', [`runtime_enforcer_role{${AGENT}, role="owner"}`]: '1' },
    quiet: [
      { [REPORTING]: '1', [`runtime_enforcer_role{${AGENT}, role="owner"}`]: '1' },
      // Prometheus finds each new agent a minute after the controller.
      Object.fromEntries([
        [REPORTING, '1+1x12'],
        ...Array.from({ length: 13 }, (_, index) => [
          `runtime_enforcer_role{node="n${index}", pod="agent-${index}", role="owner"}`,
          `_x${index + 1} 1`,
        ]),
      ]) as SeriesValues,
    ],
  },
  {
    alert: 'RuntimeEnforcerNodeMetricsMissing',
    atMinute: 12,
    fires: { [REPORTING]: '2' },
    quiet: [{ [REPORTING]: '0' }],
  },
  {
    // A second agent on a scraped node does not make up for a node that is not scraped.
    alert: 'RuntimeEnforcerNodeMetricsMissing',
    atMinute: 12,
    fires: { [REPORTING]: '2', ...TWO_AGENTS },
    quiet: [{ [REPORTING]: '1', ...TWO_AGENTS }],
  },
  {
    alert: 'RuntimeEnforcerKubeStateMetricsMissing',
    atMinute: 17,
    fires: { [SYNCED]: '1' },
    quiet: [{ 'kube_node_info{node="n1"}': '1', [agentReady('AGENT-DAEMONSET-a')]: '1' }],
    withoutHistory: 'nodes that come and go',
  },
  {
    alert: 'RuntimeEnforcerCollectorDown',
    atMinute: 12,
    fires: { [COLLECTOR_UP]: '0' },
    quiet: [{ [COLLECTOR_UP]: '1' }],
  },
];
