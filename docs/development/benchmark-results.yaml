# The latest results of the benchmarks, under the command that measures them. benchmarks.md has the methods and the
# hardware. A figure has one value, or one value for each kernel, size or column.
# `release` is the release for which a group was measured.
# After you change a value, run `npm run generate`, which rewrites the tables of the manual.

npm run bench -- node:
  release: 0.12.0
  node.idle: 0.374
  node.idle_20: 0.721
  node.idle_100: 1.13
  node.edit: 12.1
  node.ready: 2363
  node.ready_1000: 2504
  node.ready_after_crash: 1307 # Release 0.10.0 takes 2,916.
  node.ready_protected: 3913 # Release 0.10.0 takes 4,438.
  node.first_pod: 27.1
  node.start: 14.2
  node.unreclaimable_mib: 38
  node.working_set_mib: 98
  node.working_set_20_mib: 102
  node.bare_ready: 305
  node.bare_working_set_mib: 70

npm run bench -- exec:
  release: 0.12.0
  exec.image_files.3: { '5.10': 318, '6.1': 402, '6.12': 278, '7.3': 319 }
  exec.allowed.3: { '5.10': 1115, '6.1': 1119, '6.12': 879, '7.3': 955 }
  # A denied exec takes about 550 instructions more than a repeated violation in monitor mode, because the eBPF program
  # reads the name of the calling program to choose the error.
  exec.denied.3: { '5.10': 3397, '6.1': 2835, '6.12': 2426, '7.3': 2517 }
  exec.allowed.8: { '5.10': 1484, '6.1': 1485, '6.12': 1236, '7.3': 1308 }
  exec.untracked: { '5.10': 139, '6.1': 207, '6.12': 170, '7.3': 200 }
  exec.monitored_repeat.3: { '5.10': 2832, '6.1': 2300, '6.12': 1871, '7.3': 1932 }
  exec.drift.3: { '5.10': 1227, '6.1': 1241, '6.12': 927, '7.3': 1003 }
  # `one` and `two` count the pattern's wildcards. `among_1000` matches one of 1,000 patterns.
  exec.pattern.one.3: { '5.10': 1902, '6.1': 1852, '6.12': 1596, '7.3': 1665 }
  exec.pattern.one.8: { '5.10': 2630, '6.1': 2518, '6.12': 2246, '7.3': 2310 }
  exec.pattern.two.3: { '5.10': 1987, '6.1': 1944, '6.12': 1690, '7.3': 1759 }
  exec.pattern.two.8: { '5.10': 2721, '6.1': 2623, '6.12': 2355, '7.3': 2438 }
  exec.pattern.among_1000.3: { '5.10': 1902, '6.1': 1852, '6.12': 1596, '7.3': 1665 }
  exec.pattern.among_1000.8: { '5.10': 2630, '6.1': 2518, '6.12': 2246, '7.3': 2310 }
  exec.conditions.allowed: { '5.10': 1214, '6.1': 1214, '6.12': 976, '7.3': 1052 }
  exec.conditions.script: { '5.10': 5599, '6.1': 2537, '6.12': 1950, '7.3': 2035 }
  exec.conditions.probe: { '5.10': 4661, '6.1': 3556, '6.12': 3144, '7.3': 3232 }
  exec.conditions.allowed.strict: { '5.10': 1813, '6.1': 1583, '6.12': 1123, '7.3': 1198 }
  exec.conditions.script.strict: { '5.10': 6393, '6.1': 2842, '6.12': 2108, '7.3': 2190 }
  exec.conditions.probe.strict: { '5.10': 4777, '6.1': 3682, '6.12': 3196, '7.3': 3284 }
  exec.shell_text: { '5.10': 42536, '6.1': 32827, '6.12': 29781, '7.3': 29259 }
  exec.shell_text.strict: { '5.10': 46227, '6.1': 34272, '6.12': 30855, '7.3': 30335 }
  exec.shell_text.wide: { '5.10': 46378, '6.1': 36669, '6.12': 33623, '7.3': 33111 }
  exec.policies_2.image_files: { '5.10': 376, '6.1': 460, '6.12': 336, '7.3': 377 }
  exec.policies_3.image_files: { '5.10': 434, '6.1': 518, '6.12': 394, '7.3': 435 }
  exec.policies_2.listed_and_image_files: { '5.10': 1306, '6.1': 1319, '6.12': 1005, '7.3': 1081 }
  exec.policies_3.listed_and_image_files: { '5.10': 1381, '6.1': 1395, '6.12': 1081, '7.3': 1157 }
  exec.policies_2.listed: { '5.10': 1779, '6.1': 1600, '6.12': 1265, '7.3': 1334 }
  exec.policies_3.listed: { '5.10': 2329, '6.1': 1959, '6.12': 1603, '7.3': 1665 }
  exec.policies_2.listed_and_denied: { '5.10': 1653, '6.1': 1667, '6.12': 1333, '7.3': 1402 }
  exec.policies_3.listed_and_denied: { '5.10': 2075, '6.1': 2091, '6.12': 1737, '7.3': 1799 }
  exec.init_file.3: { '6.12': 4224 }
  exec.shells.3: { '6.12': 1067 }
  exec.policies_4.image_files: { '6.12': 453 }
  exec.policies_4.listed: { '6.12': 1930 }

npm test -- hardened:
  release: 0.11.0
  blinded.exec.image_files.3: 424 # 53 % more than without hardening
  blinded.exec.allowed.3: 1195 # 36 % more
  blinded.exec.denied.3: 3228 # 33 % more

# `exec` and `script` measure the interpreter hook for a program and for a script. `executable` is an executable
# mapping, and `other` is any other mapping. `mprotect` makes a file executable, and `open` opens a file for reading.
npm run bench -- mappings:
  release: 0.6.0
  mappings.exec.checked: 18
  mappings.exec.unchecked: 18
  mappings.script.checked: 165
  mappings.script.unchecked: 124
  mappings.executable.checked: 173
  mappings.executable.unchecked: 106
  mappings.other.checked: 14
  mappings.other.unchecked: 14
  mappings.mprotect.checked: 797
  mappings.mprotect.unchecked: 108
  mappings.open.checked: 73
  mappings.open.unchecked: 73
  mappings.init_file.checked: 6297
  mappings.shared.checked: 3373

# Each `mmap` includes its `munmap`. The suffix `.copies` means no return probes, `.execs` means probes for execs only,
# and `.mappings` means probes for mappings too.
npm run bench -- probes:
  release: 0.10.0
  probes.exec.copies: 137263
  probes.exec.execs: 139459
  probes.exec.mappings: 144540
  probes.mmap.copies: 10750
  probes.mmap.execs: 10750
  probes.mmap.mappings: 13831
  probes.mmap_and_mprotect.copies: 14059
  probes.mmap_and_mprotect.execs: 14054
  probes.mmap_and_mprotect.mappings: 21118
  probes.other_probe.copies: 650
  probes.other_probe.execs: 828
  probes.other_probe.mappings: 1159
  probes.exec_percent: 1.6 # Over four boots, the probes added 1.0 to 3.8 % to the mean of the execs.

npm run bench -- load:
  release: 0.2.0
  load.policies_per_second: 8296

npm run bench -- memory:
  release: 0.2.0
  memory.fixed_bytes: 4976640
  memory.per_policy_bytes: 5321

npm run bench -- nri:
  release: 0.2.0
  nri.start_p50_ms: 0.5
  nri.start_p99_ms: 2.2
  nri.echo_p99_ms: 0.8
  nri.start_p99_ratio: 2.6

npm run bench -- rss:
  release: 0.2.0
  rss.idle_mib: 72
  rss.policies_10000_mib: 150

# On a slower AMD EPYC, 0.11.0 and 0.12.0 both miss the limits of `cpu_learning_millicores` and `nri_start_p99_ratio`.
npm run bench -- agent:
  release: 0.11.0
  agent.edit_to_enforced_p50_ms: 7
  agent.edit_to_enforced_p99_ms: 12
  agent.nri_start_p50_ms: 1.3
  agent.nri_start_p99_ms: 8.0
  agent.nri_start_p99_ratio: 3.4
  agent.requests_per_minute_idle: 0
  agent.requests_per_minute_learning: 123 # Runs had 123 to 135 requests, of which 27 wrote Events.
  agent.cpu_learning_millicores: 395
  agent.rss_idle_mib: 84
  agent.cgroup_idle_mib: 96
  agent.rss_1000_policies_mib: 124
  agent.cgroup_1000_policies_mib: 150
  agent.rss_10000_policies_mib: 116
  agent.cgroup_10000_policies_mib: 172
  agent.ready_10000_policies_s: 0.8
  agent.journal_records_per_second: 129238
  agent.journal_recover_1m_s: 6.2
  agent.journal_recover_ratio: 2.0

npm run bench -- hold:
  release: 0.8.0
  hold.agent_ms: 84
  hold.controller_ms: 171

npm run bench -- connect:
  release: 0.12.0
  connect.options.first_ms: 684
  connect.options.again_ms: 375
  connect.options.start_ms: 60.4
  connect.options.records_ms: 20940
  connect.most_services.first_ms: 712
  connect.most_services.again_ms: 890
  connect.most_services.start_ms: 378
  connect.most_services.records_ms: 4767
  connect.candidates.first_ms: 724
  connect.candidates.again_ms: 1057
  connect.candidates.start_ms: 310
  connect.candidates.records_ms: 11291
  connect.answer_ms: 808
  connect.refused: 0
  connect.services.first_ms: 755
  connect.services.again_ms: 808
  connect.services.start_ms: 219
  connect.services.records_ms: 5060

npm run bench -- age:
  release: 0.6.0
  age.fresh.controller_data_mib: 17.2
  age.aged.controller_data_mib: 18.9
  age.controller_data_ratio: 1.10
  age.fresh.controller_heap_mib: 24.2
  age.aged.controller_heap_mib: 30.8
  age.controller_heap_ratio: 1.27
  age.fresh.agent_data_mib: 14.4
  age.aged.agent_data_mib: 14.4
  age.agent_data_ratio: 1.00
  age.fresh.agent_heap_mib: 20.7
  age.aged.agent_heap_mib: 23.7
  age.agent_heap_ratio: 1.14
  age.fresh.stored_kib: 206
  age.aged.stored_kib: 228
  age.stored_ratio: 1.11

npm run bench -- controller:
  release: 0.2.0
  controller.status_cpu_ratio: 0.49
  controller.promote_p99_ms: 32
  controller.violation_to_status_p99_ms: 789
  controller.idle_writes_per_minute: 0

# With 1,000 agents, the longest review took 0.4 s, a quiet workload waited at most 2.5 s, and the first burst caused
# 514 to 630 writes a minute. The 4 failed reviews were among 1,667.
npm run bench -- storm:
  release: 0.6.0
  controller.storm_lost_streams: { 2000 agents: 0, 5000 agents: 0 }
  controller.storm_failed_reviews: { 2000 agents: 0, 5000 agents: 0 }
  controller.storm_review_median_ms: { 2000 agents: 8, 5000 agents: 48 }
  controller.storm_review_max_ms: { 2000 agents: 1059, 5000 agents: 1792 }
  controller.storm_miscounted: { 2000 agents: 0, 5000 agents: 0 }
  controller.storm_counted_after_s: { 2000 agents: 54, 5000 agents: 61 }
  controller.storm_quiet_median_ms: { 2000 agents: 2523, 5000 agents: 6298 }
  controller.storm_quiet_max_ms: { 2000 agents: 8934, 5000 agents: 15684 }
  controller.storm_writes_per_minute: { 2000 agents: 513, 5000 agents: 298 }
  # `cores` is the processor use of the controller, and `agents_cores` is that of the simulated agents.
  controller.storm_cores: { 2000 agents: 0.56, 5000 agents: 0.57 }
  controller.storm_agents_cores: { 2000 agents: 0.85, 5000 agents: 0.97 }
  controller.one_policy_storm_lost_streams: { 2000 agents: 0, 5000 agents: 0 }
  controller.one_policy_storm_failed_reviews: { 2000 agents: 0, 5000 agents: 4 }
  controller.one_policy_storm_review_median_ms: { 2000 agents: 9, 5000 agents: 19 }
  controller.one_policy_storm_review_max_ms: { 2000 agents: 1581, 5000 agents: 4296 }
  controller.one_policy_storm_miscounted: { 2000 agents: 0, 5000 agents: 0 }
  controller.one_policy_storm_counted_after_s: { 2000 agents: 44, 5000 agents: 101 }
  controller.one_policy_storm_quiet_median_ms: { 2000 agents: 2421, 5000 agents: 5074 }
  controller.one_policy_storm_quiet_max_ms: { 2000 agents: 4306, 5000 agents: 18736 }
  controller.one_policy_storm_writes_per_minute: { 2000 agents: 101, 5000 agents: 161 }
  controller.one_policy_storm_cores: { 2000 agents: 0.76, 5000 agents: 0.72 }
  controller.one_policy_storm_agents_cores: { 2000 agents: 0.92, 5000 agents: 1.01 }
  controller.storm_rss_mib: { 5000 agents: 926 }
  controller.storm_series: 1136
  controller.storm_scrape_kib: 109

npm run bench -- cluster:
  release: 0.4.0
  cluster.rollout_mb: { 30 agents: 34.8, 300 agents: 347.9 }
  cluster.rollout_requests: { 30 agents: 1438, 300 agents: 14398 } # 48 for each node
  cluster.rollout_node_mb: { 30 agents: 1.2, 300 agents: 1.2 }
  cluster.rollout_first_pods: { 30 agents: 29, 300 agents: 299 }
  cluster.rollout_refused_pods: { 30 agents: 0, 300 agents: 0 }
  cluster.mode_change_mb: { 30 agents: 47.1, 300 agents: 496.6 } # 1.7 for each node
  cluster.mode_change_requests: { 30 agents: 1328, 300 agents: 14162 } # 47 for each node
  cluster.mode_change_first_pods: { 30 agents: 30, 300 agents: 300 }
  cluster.mode_change_refused_pods: { 30 agents: 0, 300 agents: 0 }
  cluster.storm_mb: { 30 agents: 0.6 }
  # A node receives 0.7 KB in an idle minute, and 340 bytes for a status write of any policy. It sends no request for
  # either.

npm run bench -- admission:
  release: 0.9.0
  admission.pod_without_policies_ms: 9
  admission.labelled_pod_ms: 10
  admission.pod_ms: 159
  admission.pod_ratio: 0.09
  admission.bound_pod_ms: 190
  admission.job_ms: 123
  admission.nri_labelled_pod_ms: 27
  admission.nri_pod_ms: 711

npm run bench -- binding:
  release: 0.10.0
  binding.old_node_added_median_ms: 1.4
  binding.old_node_added_p99_ms: 2.7
  binding.new_node_added_median_ms: 1.8
  binding.new_node_added_p99_ms: 3.3
  binding.new_node_monitored_added_median_ms: 1.9
  binding.new_node_monitored_added_p99_ms: 1.6
  binding.refused_added_median_ms: 1.1
  binding.refused_added_p99_ms: 2.8
  binding.status_added_median_ms: 0.5 # The 99th percentile is within the noise.

npm run bench -- cluster-policy:
  release: 0.3.0
  cluster_policy.mode_change_s: 12

npm run bench -- plugin:
  release: 0.12.0
  plugin.help_ms: 92.8
  plugin.list_ms: 197
  plugin.complete_ms: 162
  plugin.list_10000_s: 1.28
  plugin.size_mib: 121
  plugin.baseline_node_ms: 53.5
  plugin.baseline_server_ms: 3.14

# Measured with Node.js 26 on two cores of an AMD EPYC.
npm run bench -- plugin-calls:
  release: 0.12.0
  plugin.small.kubectl_cpu_ms: 100
  plugin.small.workloads_ratio: 3.13
  plugin.small.violations_ratio: 3.4
  plugin.small.explain_ratio: 3.05
  plugin.large.kubectl_cpu_ms: 1343
  plugin.large.workloads_ratio: 1.14
  plugin.large.violations_ratio: 0.64
  plugin.large.explain_ratio: 0.236

# The ratios to kubectl are medians of five runs.
npm run bench -- plugin-lists:
  release: 0.12.0
  plugin.lists.pod_kb: 11.4
  plugin.lists.transfer_mb: 0.832
  plugin.lists.page_round_trips: 1
  plugin.lists.kubectl_cpu_s: 3.44
  plugin.lists.cpu_ratio: 0.326
  plugin.lists.kubectl_memory_mib: 340
  plugin.lists.memory_ratio: 0.624
  plugin.lists.neighbours_mb: 0.232
  plugin.lists.worst_growth: 8.01

# The three figures of `violations` are for 540, 5,400 and 15,012 violations.
npm run bench -- plugin-growth:
  release: 0.12.0
  plugin.together.violations_cpu_s: 1.39
  plugin.together.violations_large_cpu_s: 4.26
  plugin.violations_15000_cpu_s: 9.92
  plugin.together.page_overview_cpu_s: 2.77
  plugin.together.page_overview_large_cpu_s: 12.9
  plugin.together.page_violations_cpu_s: 2.78
  plugin.together.worst_growth: 4.64
  plugin.spread.worst_growth: 8.9
  plugin.together.violations_ratio: 0.953
  plugin.together.page_violations_ratio: 1.1
  plugin.violations_15000_ratio: 1.07

# `released` is 0.7.0.
npm run bench -- workloads:
  release: 0.8.0
  workloads.ratio: 1.1
  workloads.grant_released_cpu_s: 9.7
  workloads.grant_cpu_s: 5.9
  workloads.grant_cpu_ratio: 0.60
  workloads.preview_released_cpu_s: 3.6
  workloads.preview_cpu_s: 3.8
  workloads.preview_cpu_ratio: 1.05
  workloads.round_released_cpu_s: 3.0
  workloads.round_cpu_s: 6.8
  workloads.round_cpu_ratio: 2.25
  workloads.violations_released_cpu_s: 4.3
  workloads.violations_cpu_s: 3.2
  workloads.violations_cpu_ratio: 0.74
  workloads.list_released_cpu_s: 2.9
  workloads.list_cpu_s: 2.7
  workloads.list_cpu_ratio: 0.93

npm run bench -- waits:
  release: 0.5.0
  waits.namespace_median_ms: 472
  waits.namespace_max_ms: 586
  waits.cluster_median_ms: 530
  waits.cluster_max_ms: 1974
  waits.opening_median_ms: 1174
  waits.opening_max_ms: 1501
  waits.violation_median_ms: 1251
  waits.violation_max_ms: 1383

npm run bench -- ui:
  release: 0.2.0
  ui.lists_ms: 4605
  ui.first_view_ms: 516
  ui.change_median_ms: 202
  ui.change_max_ms: 308

npm run bench -- growth:
  release: 0.4.0
  growth.100_agents.rss_mib: 134
  growth.1000_agents.rss_mib: 268
  growth.5000_agents.rss_mib: 796
  growth.1000_agents.start_cpu_s: 8.8
  growth.5000_agents.start_cpu_s: 48 # on a busy machine
  growth.1000_agents.status_settle_s: 7.9

# No command of this project repeats these. `whole_exec` is the instructions of a whole exec.
no command:
  whole_exec: { '6.12': 229000 }
  # Kubewarden's Runtime Enforcer 0.10
  kubewarden.exec.allowed.3: { '6.12': 3700 }
  kubewarden.exec.allowed.8: { '6.12': 5770 }
  # Kubewarden's Runtime Enforcer 0.8
  kubewarden.node.idle: 0.97
  kubewarden.node.idle_20: 1.7
  kubewarden.node.edit: 5
  kubewarden.node.start: 0.6
  kubewarden.node.ready: 698
  kubewarden.node.ready_1000: 5115
  kubewarden.node.unreclaimable_mib: 105 # 30 are anonymous, and 75 are the kernel's.
  kubewarden.node.working_set_mib: 131
  kubewarden.node.working_set_20_mib: 155

# The tests below print their figures without names, so each name here describes a row of their output.

# `attempts` counts the forbidden execs that the first pod tried, and `ran` those that succeeded. The columns `later_*`
# are those of the pod that was created during the fault.
npm test -- faults:
  release: 0.9.0
  agent killed (SIGKILL): { seconds: 32, attempts: 662, ran: 0, later_attempts: 57, later_ran: 0 }
  rollout of the agents: { seconds: 39, attempts: 688, ran: 0, later_attempts: 486, later_ran: 0 }
  containerd killed: { seconds: 25, attempts: 506, ran: 0, later_attempts: 59, later_ran: 0 }
  kubelet killed: { seconds: 19, attempts: 405, ran: 0, later_attempts: 65, later_ran: 0 }
  node reset: { seconds: 12, attempts: 219, ran: 0, later_attempts: 215, later_ran: 0 }
  agent out of memory: { seconds: 44, attempts: 960, ran: 0, later_attempts: 48, later_ran: 0 }
  helm upgrade, other layout of maps:
    { seconds: 53, attempts: 839, ran: 0, later_attempts: 659, later_ran: 0 }
  helm rollback: { seconds: 54, attempts: 861, ran: 0, later_attempts: 563, later_ran: 0 }
  API server unavailable for a minute:
    { seconds: 84, attempts: 2016, ran: 0, later_attempts: 1449, later_ran: 0 }
  no controller: { seconds: 69, attempts: 1638, ran: 0, later_attempts: 226, later_ran: 0 }
  authority and certificates replaced:
    { seconds: 37, attempts: 818, ran: 0, later_attempts: 591, later_ran: 0 }
  certificates of an operator replaced:
    { seconds: 98, attempts: 1405, ran: 0, later_attempts: 126, later_ran: 0 }
  disk full: { seconds: 35, attempts: 822, ran: 0, later_attempts: 73, later_ran: 0 }
  disk full, agent killed meanwhile: { seconds: 71, attempts: 1561, ran: 0, later_attempts: 59, later_ran: 0 }
  uninstalled, as a control: { attempts: 125, ran: 3 }

# The new agent's predecessor was 0.9.0. No creation or start of a container was refused.
RUNTIME_ENFORCER_SUITE=handover npm test -- cluster-agent:
  release: 0.9.2
  protected containers of an upgrade and a rollback: { started: 20, denied: 20 }
  unprotected containers of an upgrade and a rollback: { started: 9, ran: 9 }

# `attempts` and `ran` count the forbidden execs of a running container. `started` counts the new containers.
RUNTIME_ENFORCER_SUITE=failed-upgrades npm test -- faults:
  release: 0.10.0
  the new agent exits at once: { attempts: 2764, ran: 0, started: 7, unchecked: 0 }
  the new agent runs out of memory: { attempts: 3077, ran: 0, started: 7, unchecked: 0 }
  the new agent never becomes ready: { attempts: 6433, ran: 0, started: 7, unchecked: 0 }
  the new agent is replaced by a second upgrade: { attempts: 1861, ran: 0, started: 5, unchecked: 0 }

# A release ships its policy together with its image. `seconds` lasts from the first to the last denial of an honest request.
RUNTIME_ENFORCER_SUITE=chart-releases npm test -- walk-through:
  release: 0.12.0
  upgrade of the example chart: { requests: 40, denied: 0, seconds: 0 }
  rollback of the example chart: { requests: 19, denied: 18, seconds: 12 }

RUNTIME_ENFORCER_SUITE=slow-stop npm test -- faults:
  release: 0.10.0
  short pods beside a stopping pod: { ran: 42, slowest_s: 10, unchecked: 0 }

RUNTIME_ENFORCER_SUITE=gate-events npm test -- faults:
  release: 0.11.0
  proportional set size of the gates on the host and in the pod, MiB: 1.8

RUNTIME_ENFORCER_SUITE=gate-upgrades npm test -- faults:
  release: 0.11.0
  forbidden execs during an upgrade from 0.10.0, a rollback and a failed upgrade: { attempts: 6054, ran: 0 }
  seconds from helm uninstall with a dead agent until a waiting container starts, gate in the pod: 119

RUNTIME_ENFORCER_SUITE=gate-resets npm test -- faults:
  release: 0.11.0
  seconds from helm uninstall with a dead agent until a waiting container starts, gate on the host: 118

RUNTIME_ENFORCER_SUITE=gate-outage npm test -- faults:
  release: 0.11.0
  seconds from helm uninstall with a dead agent until a waiting container starts, node reset just after: 173
  seconds from a reset until the protected pod starts: 197
  seconds from that reset until the agent is ready: 317

# Seconds from the gate's first refusal after a reset until the agent's pod starts.
RUNTIME_ENFORCER_SUITE=gate-daemon-sets npm test -- faults:
  release: 0.11.0
  an ordinary reset: 2
  the agent's volume is 90 s late: 134
  the agent needs a protected network plugin: 174
  the agent also needs a volume from a protected pod: 246

# `skips` has one count for each answer. benchmarks.md shows how to choose the kernel.
RUNTIME_ENFORCER_TEST_NAME='figures of skips' npm test -- kernel:
  release: 0.10.0
  Linux 7.3, exec, ordinary: { skips: [55, 2, 4, 12], forbidden: 375, passed: 0, killed: 0 }
  Linux 7.3, exec, attack: { skips: [867, 0, 0, 0], forbidden: 50000, passed: 0, killed: 0 }
  Linux 7.3, exec, real-time attack: { skips: [1112, 17, 0, 0], forbidden: 50002, passed: 0, killed: 0 }
  Linux 7.3, mmap, ordinary: { skips: [25, 8, 4], forbidden: 387, passed: 0, killed: 0 }
  Linux 7.3, mmap, attack: { skips: [143, 0, 0], forbidden: 15000, passed: 0, killed: 0 }
  Linux 7.3, mmap, real-time attack: { skips: [454, 1, 0], forbidden: 15000, passed: 0, killed: 0 }
  Linux 6.12, exec, ordinary: { skips: [36, 3, 7, 7], forbidden: 364, passed: 0, killed: 0 }
  Linux 6.12, exec, attack: { skips: [105, 0, 0, 0], forbidden: 12000, passed: 0, killed: 0 }
  Linux 6.12, exec, real-time attack: { skips: [278, 0, 0, 0], forbidden: 12002, passed: 0, killed: 0 }
  Linux 6.12, mmap, ordinary: { skips: [20, 9, 8], forbidden: 383, passed: 0, killed: 0 }
  Linux 6.12, mmap, attack: { skips: [267, 0, 0], forbidden: 15000, passed: 0, killed: 0 }
  Linux 6.12, mmap, real-time attack: { skips: [634, 10, 0], forbidden: 15002, passed: 0, killed: 0 }

# On Linux 7.3. The loads of execs ran for 50 s, and those of mappings for 20 s. `skips` has one count for each copy.
RUNTIME_ENFORCER_TEST_NAME='figures of copies' npm test -- kernel:
  release: 0.7.0
  copies, exec, ordinary: { execs: 17193, skips: [735, 307, 322], forbidden: 929, passed: 0 }
  copies, exec, attack: { execs: 58124, skips: [3778, 190, 9], forbidden: 54520, passed: 7 }
  copies, exec, real-time attack: { execs: 67212, skips: [7063, 334, 8], forbidden: 66566, passed: 8 }
  copies, mmap, ordinary: { skips: [99], forbidden: 389, passed: 3 }
  copies, mmap, attack: { skips: [2600], forbidden: 78946, passed: 2565 }
  copies, mmap, real-time attack: { skips: [28370], forbidden: 70640, passed: 28273 }
