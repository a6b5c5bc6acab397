// The limits and goals of the benchmarks. `npm run bench` enforces them, and `npm run generate` prints them.
import { MAX_STORM_WRITES_PER_MINUTE } from './storm-load.ts';

/** The target of a figure. */
export interface Bar {
  readonly must: number;
  readonly goal?: number;
  readonly bound: 'at most' | 'at least';
}

const BARS: Readonly<Record<string, Bar>> = {
  'exec.allowed.3': { bound: 'at most', must: 1_250, goal: 900 },
  'exec.allowed.8': { bound: 'at most', must: 1_800, goal: 1_300 },
  'exec.untracked': { bound: 'at most', must: 250, goal: 150 },
  'mappings.python_percent': { bound: 'at most', must: 1 },
  'mappings.learned_python_percent': { bound: 'at most', must: 1 },
  'probes.exec_percent': { bound: 'at most', must: 3 },
  'scale.growth_percent': { bound: 'at most', must: 5 },
  'load.policies_per_second': { bound: 'at least', must: 1_000, goal: 3_500 },
  'memory.per_policy_bytes': { bound: 'at most', must: 16 * 1024, goal: 8 * 1024 },
  'memory.fixed_bytes': { bound: 'at most', must: 8 * 1024 * 1024, goal: 4 * 1024 * 1024 },
  'nri.start_p99_ms': { bound: 'at most', must: 5, goal: 2 },
  'hold.agent_ms': { bound: 'at most', must: 100 },
  'hold.controller_ms': { bound: 'at most', must: 200, goal: 100 },
  // Half of the runtime's deadline.
  'connect.answer_ms': { bound: 'at most', must: 1_000 },
  'connect.refused': { bound: 'at most', must: 0 },
  'age.stored_ratio': { bound: 'at most', must: 1.15 },
  'age.controller_data_ratio': { bound: 'at most', must: 1.15 },
  'age.agent_data_ratio': { bound: 'at most', must: 1.15 },
  // This limit and that of `node.idle_100` are a tenth above the 0.399 and 1.16 that release 0.11.0 takes.
  'node.idle': { bound: 'at most', must: 0.439 },
  'node.idle_20': { bound: 'at most', must: 0.75, goal: 0.6 },
  'node.idle_100': { bound: 'at most', must: 1.276, goal: 0.7 },
  'node.edit': { bound: 'at most', must: 12.5, goal: 5 },
  'node.first_pod': { bound: 'at most', must: 30 },
  'node.start': { bound: 'at most', must: 15, goal: 1.5 },
  'node.ready': { bound: 'at most', must: 2_400, goal: 1_400 },
  'node.ready_1000': { bound: 'at most', must: 2_550 },
  'node.ready_after_crash': { bound: 'at most', must: 1_650 },
  // Nine tenths of the 4,438 that release 0.10.0 takes.
  'node.ready_protected': { bound: 'at most', must: 3_994 },
  'node.unreclaimable_mib': { bound: 'at most', must: 41 },
  'node.working_set_mib': { bound: 'at most', must: 100, goal: 80 },
  'node.working_set_20_mib': { bound: 'at most', must: 105, goal: 95 },
  'agent.edit_to_enforced_p99_ms': { bound: 'at most', must: 250, goal: 100 },
  // A ratio to a baseline of the same run holds on any machine. This limit is a tenth above the 3.4 of release 0.11.0.
  'agent.nri_start_p99_ratio': { bound: 'at most', must: 3.74, goal: 1.3 },
  'agent.requests_per_minute_idle': { bound: 'at most', must: 10 },
  'agent.requests_per_minute_learning': { bound: 'at most', must: 150 },
  'agent.rss_idle_mib': { bound: 'at most', must: 120, goal: 65 },
  'agent.cgroup_idle_mib': { bound: 'at most', must: 160, goal: 95 },
  'agent.cpu_idle_millicores': { bound: 'at most', must: 10, goal: 2 },
  'agent.cpu_learning_millicores': { bound: 'at most', must: 500 },
  'agent.cgroup_1000_policies_mib': { bound: 'at most', must: 200, goal: 160 },
  'agent.cgroup_10000_policies_mib': { bound: 'at most', must: 400, goal: 190 },
  'agent.ready_10000_policies_s': { bound: 'at most', must: 15, goal: 3 },
  'agent.journal_records_per_second': { bound: 'at least', must: 20_000 },
  // These two stand for 10 s each.
  'agent.journal_recover_ratio': { bound: 'at most', must: 3.5 },
  'controller.status_settle_ratio': { bound: 'at most', must: 1.16, goal: 0.58 },
  'controller.status_cpu_ratio': { bound: 'at most', must: 1, goal: 0.5 },
  'controller.rss_mib': { bound: 'at most', must: 350, goal: 220 },
  'growth.5000_agents.rss_mib': { bound: 'at most', must: 900 },
  'controller.promote_p99_ms': { bound: 'at most', must: 1_000, goal: 200 },
  'controller.violation_to_status_p99_ms': { bound: 'at most', must: 3_000, goal: 1_500 },
  'controller.idle_writes_per_minute': { bound: 'at most', must: 0 },
  'controller.storm_per_second': { bound: 'at least', must: 9_500 },
  'controller.storm_writes_per_minute': { bound: 'at most', must: MAX_STORM_WRITES_PER_MINUTE },
  'controller.storm_lost_streams': { bound: 'at most', must: 0 },
  'controller.storm_failed_reviews': { bound: 'at most', must: 0 },
  'controller.storm_miscounted': { bound: 'at most', must: 0 },
  'controller.storm_quiet_max_ms': { bound: 'at most', must: 10_000 },
  'controller.one_policy_storm_per_second': { bound: 'at least', must: 9_500 },
  'controller.one_policy_storm_writes_per_minute': { bound: 'at most', must: 600 },
  'controller.one_policy_storm_lost_streams': { bound: 'at most', must: 0 },
  'controller.one_policy_storm_failed_reviews': { bound: 'at most', must: 0 },
  'controller.one_policy_storm_miscounted': { bound: 'at most', must: 0 },
  'controller.one_policy_storm_quiet_max_ms': { bound: 'at most', must: 10_000 },
  'controller.storm_rss_ratio': { bound: 'at most', must: 1, goal: 0.75 },
  'cluster.status_write_10_bytes_ratio': { bound: 'at most', must: 0.05 },
  'cluster.status_write_100_bytes_ratio': { bound: 'at most', must: 0.05 },
  'cluster.mode_change_mb_ratio': { bound: 'at most', must: 0.5 },
  'cluster.mode_change_cpu_s_ratio': { bound: 'at most', must: 1 },
  'cluster.mode_change_refused_pods': { bound: 'at most', must: 0 },
  'cluster.rollout_refused_pods': { bound: 'at most', must: 0 },
  'cluster.rollout_node_mb': { bound: 'at most', must: 1.3 },
  'cluster.rollout_mb_ratio': { bound: 'at most', must: 0.5 },
  'cluster.rollout_cpu_s_ratio': { bound: 'at most', must: 1 },
  'cluster_policy.mode_change_s': { bound: 'at most', must: 30 },
  'cluster_policy.idle_writes_per_minute': { bound: 'at most', must: 0 },
  'admission.pod_ratio': { bound: 'at most', must: 0.2 },
  'admission.pod_among_automatic_ratio': { bound: 'at most', must: 0.2 },
  'admission.nri_labelled_pod_ratio': { bound: 'at most', must: 0.2 },
  'binding.old_node_added_p99_ms': { bound: 'at most', must: 10 },
  'binding.new_node_added_p99_ms': { bound: 'at most', must: 10 },
  'binding.new_node_monitored_added_p99_ms': { bound: 'at most', must: 10 },
  'binding.refused_added_p99_ms': { bound: 'at most', must: 10 },
  'plugin.help_ms': { bound: 'at most', must: 250, goal: 100 },
  'plugin.list_ms': { bound: 'at most', must: 500, goal: 150 },
  'plugin.complete_ms': { bound: 'at most', must: 400, goal: 200 },
  'plugin.list_10000_s': { bound: 'at most', must: 3, goal: 1.5 },
  'plugin.small.workloads_ratio': { bound: 'at most', must: 3 },
  'plugin.small.violations_ratio': { bound: 'at most', must: 3.6, goal: 3 },
  'plugin.small.explain_ratio': { bound: 'at most', must: 3.3, goal: 3 },
  'plugin.large.workloads_ratio': { bound: 'at most', must: 1.5 },
  'plugin.large.violations_ratio': { bound: 'at most', must: 1 },
  'plugin.large.explain_ratio': { bound: 'at most', must: 0.4 },
  // These three stand for 1, 1 and 5 s on a machine where release 0.10.0 takes 0.46, about 0.75 and 2.9 s.
  'plugin.together.violations_ratio': { bound: 'at most', must: 2.1 },
  'plugin.together.page_violations_ratio': { bound: 'at most', must: 1.3 },
  'plugin.violations_15000_ratio': { bound: 'at most', must: 1.7 },
  'plugin.lists.transfer_mb': { bound: 'at most', must: 1 },
  'plugin.lists.page_round_trips': { bound: 'at most', must: 3 },
  'plugin.lists.neighbours_mb': { bound: 'at most', must: 1 },
  'plugin.lists.cpu_ratio': { bound: 'at most', must: 1, goal: 0.5 },
  'plugin.lists.memory_ratio': { bound: 'at most', must: 1, goal: 0.5 },
  // The input grows ten times.
  'plugin.lists.worst_growth': { bound: 'at most', must: 10 },
  'plugin.together.worst_growth': { bound: 'at most', must: 10 },
  'plugin.spread.worst_growth': { bound: 'at most', must: 10 },
  'workloads.grant_cpu_ratio': { bound: 'at most', must: 0.66 },
  'workloads.preview_cpu_ratio': { bound: 'at most', must: 1.1 },
  'workloads.violations_cpu_ratio': { bound: 'at most', must: 1.1 },
  'workloads.list_cpu_ratio': { bound: 'at most', must: 1.1 },
  'workloads.ratio': { bound: 'at most', must: 2, goal: 1 },
  'waits.namespace_max_ms': { bound: 'at most', must: 3_000 },
  'waits.cluster_max_ms': { bound: 'at most', must: 3_000 },
  'waits.opening_max_ms': { bound: 'at most', must: 3_000 },
  'waits.violation_max_ms': { bound: 'at most', must: 3_000 },
  'ui.first_view_ms': { bound: 'at most', must: 1_000 },
  'ui.change_max_ms': { bound: 'at most', must: 1_000 },
  'rss.idle_mib': { bound: 'at most', must: 110, goal: 80 },
  'rss.policies_10000_mib': { bound: 'at most', must: 250, goal: 180 },
};

/** The limits of the exec check on the kernel of Debian's stable release. They replace a figure's bar there. */
const STABLE_KERNEL = '6.12.';
const ON_STABLE_KERNEL: Readonly<Record<string, number>> = {
  'exec.allowed.3': 900,
  'exec.image_files.3': 350,
  'exec.shells.3': 1_077,
  'exec.conditions.allowed': 1_087,
  'exec.conditions.script': 2_053,
  'exec.conditions.probe': 3_964,
  'exec.conditions.allowed.strict': 1_259,
  'exec.conditions.script.strict': 2_172,
  'exec.conditions.probe.strict': 4_011,
  'exec.shell_text': 40_000,
  'exec.shell_text.strict': 40_000,
  'exec.shell_text.wide': 100_000,
  'exec.policies_2.image_files': 427,
  'exec.policies_3.image_files': 519,
  'exec.policies_2.listed_and_image_files': 1_060,
  'exec.policies_3.listed_and_image_files': 1_133,
  'exec.policies_2.listed': 1_361,
  'exec.policies_3.listed': 1_774,
  'exec.policies_2.listed_and_denied': 1_367,
  'exec.policies_3.listed_and_denied': 1_748,
};

/** Whether a figure meets its targets; undefined if it has none. */
export interface Judgement {
  readonly bar: Bar;
  readonly meetsMust: boolean;
  readonly meetsGoal: boolean;
}

/** A value that is not finite meets no target. */
export function judge(figure: string, value: number, kernel = ''): Judgement | undefined {
  const must = kernel.startsWith(STABLE_KERNEL) ? ON_STABLE_KERNEL[figure] : undefined;
  const bar: Bar | undefined = must === undefined ? BARS[figure] : { bound: 'at most', must };
  if (bar === undefined) return undefined;
  const meets = (limit: number): boolean =>
    Number.isFinite(value) && (bar.bound === 'at most' ? value <= limit : value >= limit);
  return { bar, meetsMust: meets(bar.must), meetsGoal: meets(bar.goal ?? bar.must) };
}
