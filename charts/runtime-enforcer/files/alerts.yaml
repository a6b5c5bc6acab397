# The chart replaces AGENT-DAEMONSET, COLLECTOR-SERVICE and RELEASE-NAMESPACE. Each alert has a runbook with the same name.
#
# - The label `namespace` routes an alert: to the team of a workload, or to the operators of the product.
# - `keep_firing_for` bridges a failed scrape, a restart and a change of leader, which would otherwise notify again.
# - `for` applies to one node or pod, never to a count whose members change.
# - Every `by` and `on` keeps the label `cluster`, for a ruler that reads several clusters. The alerts on missing metrics
#   compare with the clusters of kube-state-metrics.
# - In a single cluster, only one of kube-state-metrics and the product may have that label. A clause with `cluster=""`
#   then matches without the label.
groups:
  - name: runtime-enforcer.clusters
    rules:
      # 1 for a cluster that shows any part of the product.
      - record: runtime_enforcer:product_seen:bool
        expr: |
          group by (cluster) (
            runtime_enforcer_controller_leader
            or runtime_enforcer_role
            or kube_daemonset_status_number_unavailable{namespace="RELEASE-NAMESPACE", daemonset="AGENT-DAEMONSET"}
            or up{namespace="RELEASE-NAMESPACE", service="COLLECTOR-SERVICE"}
          )
      # 1 for a named cluster that has shown no part for a day. If that is every cluster, also 1 without the label.
      - record: runtime_enforcer:cluster_without_product:bool
        expr: |
          group by (cluster) (kube_node_info{cluster!=""})
          unless on (cluster) last_over_time(runtime_enforcer:product_seen:bool[1d])
          unless on () last_over_time(runtime_enforcer:product_seen:bool{cluster=""}[1d])
          or absent_over_time(runtime_enforcer:product_seen:bool[1d]) and on () kube_node_info{cluster!=""}

  - name: runtime-enforcer.violations
    rules:
      # While no controller serves the violations, the rule repeats its previous result. So an outage ends no alert,
      # and an acknowledgement ends one at once.
      - record: runtime_enforcer:violation_last_timestamp_seconds:max
        expr: |
          max by (
            cluster, k8s_namespace_name, policy_name, workload_kind, workload, image, container_name,
            executable, caller, reason, file_state, loaded_as, outcome, mode, cause, severity, open, opened_by, open_until
          ) (runtime_enforcer_violation_last_timestamp_seconds)
          or (
            runtime_enforcer:violation_last_timestamp_seconds:max > time() - 3600
            unless on (cluster) runtime_enforcer_controller_violations_synced == 1
          )
      - alert: RuntimeEnforcerExecutableDenied
        expr: runtime_enforcer:violation_last_timestamp_seconds:max{outcome="denied"} > time() - 3600
        labels: &violation-labels
          severity: '{{ $labels.severity }}'
          namespace: '{{ $labels.k8s_namespace_name }}'
          container: '{{ $labels.container_name }}'
        annotations:
          summary: >-
            Denied {{ or $labels.executable "further programs" }} in
            {{ $labels.workload_kind }} {{ $labels.k8s_namespace_name }}/{{ $labels.workload }}
          description: &violation-description >-
            {{ if eq $labels.caller "Runtime" "FirstProgram" }}The container runtime{{ else }}{{ or $labels.caller "An unknown program" }}{{ end }}
            {{ if eq $labels.outcome "denied" }}tried to {{ if eq $labels.loaded_as "Library" }}load{{ else }}start{{ end }}
            {{- else if eq $labels.loaded_as "Library" }}loaded{{ else }}started{{ end }}
            {{ or $labels.executable "further programs" }} in container {{ $labels.container_name }}.
            Policy {{ $labels.k8s_namespace_name }}/{{ $labels.policy_name }}
            {{ if eq $labels.outcome "denied" }}denied it{{ else }}reported it, and did not deny it{{ end }}
            (reason: {{ or $labels.reason "unknown" }}).
            {{- if eq $labels.cause "droppedProgram" }} The file is in a writable place, or was changed after the container started.
            {{- else if eq $labels.cause "applicationShell" }} The application asked for a shell.
            {{- else if eq $labels.cause "session" }} The command probably came from kubectl exec or kubectl debug.
            {{- end }}
            {{- if $labels.open }} The workload was open: {{ or $labels.opened_by "an unknown user" }} opened it until {{ $labels.open_until }}.{{ end }}
            {{- with $labels.image }} This alert covers all pods of the image {{ . }} that run once.{{ end }}
            To explain it, run: kubectl runtime-enforcer
            {{ if and (match "^/[\\w./+-]+$" $labels.executable) (match "^(Unlisted|UnlistedContainer|Changed|Denied|Caller)$" $labels.reason)
            (match "^(/[\\w./+-]+|Runtime|FirstProgram|)$" $labels.caller) (match "^(Deployment|StatefulSet|DaemonSet|CronJob)$" $labels.workload_kind) -}}
            explain {{ toLower $labels.workload_kind }}/{{ $labels.workload }} {{ $labels.executable }}
            -n {{ $labels.k8s_namespace_name }} -c {{ $labels.container_name }}
            {{- if $labels.caller }} --caller {{ $labels.caller }}{{ end }}
            {{- if or (eq $labels.reason "Changed") (eq $labels.file_state "Created" "Modified" "Metadata") }} --changed{{ end }}
            {{- if eq $labels.loaded_as "Library" }} --library{{ end }}
            {{- else if $labels.image -}}
            violations -n {{ $labels.k8s_namespace_name }} --policy {{ $labels.policy_name }} --since 1h -o wide
            {{- else -}}
            violations -n {{ $labels.k8s_namespace_name }} --workload {{ $labels.workload }} -o wide
            {{- end }}
      # The status of a policy that denied the same exec can be written one interval later.
      - alert: RuntimeEnforcerExecutableNotAllowed
        expr: runtime_enforcer:violation_last_timestamp_seconds:max{outcome="ran"} > time() - 3600
        for: 1m
        labels: *violation-labels
        annotations:
          summary: >-
            Ran {{ or $labels.executable "further programs" }} in
            {{ $labels.workload_kind }} {{ $labels.k8s_namespace_name }}/{{ $labels.workload }}, against its policy{{ if $labels.open }}, while it was open{{ end }}
          description: *violation-description
      - alert: RuntimeEnforcerViolationsOmitted
        expr: max by (cluster, k8s_namespace_name, severity, mode) (runtime_enforcer_violation_series_omitted) > 0
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: '{{ $labels.severity }}'
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Namespace {{ $labels.k8s_namespace_name }} has more violations than alerts
          description: >-
            {{ printf "%.0f" $value }} violations have no alert of their own, because a limit is reached.
            To list them, run: kubectl runtime-enforcer violations -n {{ $labels.k8s_namespace_name }} --since 1h -o wide
      - alert: RuntimeEnforcerViolationsOpen
        expr: max by (cluster, k8s_namespace_name, policy_name) (last_over_time(runtime_enforcer_active_violations[5m])) > 0
        for: 1h
        labels:
          severity: info
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Policy {{ $labels.k8s_namespace_name }}/{{ $labels.policy_name }} has unresolved violations
          description: >-
            {{ printf "%.0f" $value }} violations have been open for an hour. Allow or acknowledge them.
            To list them, run: kubectl runtime-enforcer violations -n {{ $labels.k8s_namespace_name }} --policy {{ $labels.policy_name }}
      - alert: RuntimeEnforcerExceptionEnding
        expr: |
          min by (cluster, k8s_namespace_name, policy_name, covers) (runtime_enforcer_exception_end_timestamp_seconds{announced!="false"}) - time() < 86400
        keep_firing_for: 5m
        labels:
          severity: info
          namespace: '{{ or $labels.k8s_namespace_name "RELEASE-NAMESPACE" }}'
        annotations:
          summary: >-
            An exception of {{ with $labels.k8s_namespace_name }}policy {{ . }}/{{ else }}cluster policy {{ end }}{{ $labels.policy_name }}
            ends within a day
          description: It covers {{ $labels.covers }}. What it allows will be denied again.

  - name: runtime-enforcer.nodes
    rules:
      # 1 for an agent that started within ten minutes. An agent of 0.3.0 or earlier has no start time, and is new if its series are.
      - record: runtime_enforcer:agent_is_new:bool
        expr: |
          group by (cluster, node, pod) (runtime_enforcer_start_time_seconds > time() - 600)
          or (
            group by (cluster, node, pod) (runtime_enforcer_containers_bound_late_total)
            unless on (cluster, node, pod) last_over_time(runtime_enforcer_containers_bound_late_total[2h] offset 10m)
            unless on (cluster, node, pod) runtime_enforcer_start_time_seconds
          )
      # The counters on which alerts rest. Those named kernel_… continue from one agent of a node to the next.
      # An agent of 0.5.0 or earlier has only the sum of the misses of its programs.
      - record: runtime_enforcer:agent_events:total
        expr: |
          sum by (cluster, node, pod, event, place) (
            label_replace(label_replace(runtime_enforcer_program_misses_total{program=~"check_.*"}, "place", "$1", "program", "(.*)"), "event", "kernel_misses", "", "")
            or label_replace(runtime_enforcer_program_misses_total{program!~"check_.*"}, "event", "file_misses", "", "")
            or label_replace(runtime_enforcer_recursion_misses_total unless on (cluster, node, pod) runtime_enforcer_program_misses_total, "event", "kernel_misses", "", "")
            or label_replace(runtime_enforcer_drops_total{place=~"learning_ring|violation_ring"}, "event", "kernel_drops", "", "")
            or label_replace(runtime_enforcer_drops_total{place!~"learning_ring|violation_ring"}, "event", "drops", "", "")
            or label_replace(label_replace(runtime_enforcer_export_lost_records_total, "place", "export_$1", "reason", "(.*)"), "event", "drops", "", "")
            or label_replace(runtime_enforcer_containers_refused_total, "event", "refused", "", "")
            or label_replace(runtime_enforcer_containers_failed_open_total, "event", "failed_open", "", "")
            or label_replace(runtime_enforcer_containers_bound_late_total, "event", "bound_late", "", "")
            or label_replace(runtime_enforcer_learned_paths_refused_total, "event", "learning_full", "", "")
          )
      # The events of the last ten minutes. increase() alone misses three cases: the count with which a new agent
      # begins, what the kernel counted between two agents, and what was counted while Prometheus was not running.
      - record: runtime_enforcer:agent_events:increase10m
        expr: |
          (
            runtime_enforcer:agent_events:total > 0
            and on (cluster, node, pod) runtime_enforcer:agent_is_new:bool
            unless (
              runtime_enforcer:agent_events:total{event=~"kernel_.*"}
              and on (cluster, node, pod) runtime_enforcer_attachment_info{adopted!="fresh"}
            )
          )
          or (
            runtime_enforcer:agent_events:total{event=~"kernel_.*"}
            - on (cluster, node, event, place) group_left ()
            max by (cluster, node, event, place) (last_over_time(runtime_enforcer:agent_events:total{event=~"kernel_.*"}[2h] offset 10m))
          ) > 0
          or runtime_enforcer:agent_events:total - last_over_time(runtime_enforcer:agent_events:total[2h] offset 10m) > 0
          or increase(runtime_enforcer:agent_events:total[10m]) > 0
      # Not for a new agent beside a ready one, and not for a node that is unreachable, as one is that leaves the cluster.
      - alert: RuntimeEnforcerAgentDown
        expr: |
          (
            (
              max by (cluster, namespace, pod) (kube_pod_status_ready{namespace="RELEASE-NAMESPACE", pod=~"AGENT-DAEMONSET-[a-z0-9]+", condition="true"}) == 0
              unless on (cluster, namespace) kube_daemonset_status_number_unavailable{namespace="RELEASE-NAMESPACE", daemonset="AGENT-DAEMONSET"} == 0
            )
            * on (cluster, namespace, pod) group_left (node) (
              topk by (cluster, namespace, pod) (1, kube_pod_info{namespace="RELEASE-NAMESPACE"})
              or on (cluster, namespace, pod) group by (cluster, namespace, pod) (kube_pod_status_ready{namespace="RELEASE-NAMESPACE"})
            )
          )
          unless on (cluster, node) kube_node_status_condition{condition="Ready", status="unknown"} == 1
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: critical
          daemonset: AGENT-DAEMONSET
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The agent {{ $labels.pod }}{{ with $labels.node }} of node {{ . }}{{ end }} is not ready
          description: >-
            Bound containers stay enforced. New containers start unchecked, unless the container runtime requires the
            agent.
      # 1 for a reachable node that should have an agent and has no ready agent pod.
      # The controller names the nodes that cannot have an agent. A kubelet can report any operating system, so a node
      # is left out for running Windows only while no controller is scraped.
      - record: runtime_enforcer:node_without_ready_agent:bool
        expr: |
          max by (cluster, node) (kube_node_info)
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
          unless on (cluster, node) (
            kube_pod_info{namespace="RELEASE-NAMESPACE", created_by_kind="DaemonSet", created_by_name="AGENT-DAEMONSET"}
            and on (cluster, namespace, pod) kube_pod_status_ready{namespace="RELEASE-NAMESPACE", condition="true"} == 1
          )
          unless on (cluster, node) kube_node_status_condition{condition="Ready", status="unknown"} == 1
          unless on (cluster, node)
          label_replace(last_over_time(runtime_enforcer_controller_excluded_node[5m]), "node", "$1", "node_name", "(.*)")
          unless on (node) (
            label_replace(last_over_time(runtime_enforcer_controller_excluded_node[5m]), "node", "$1", "node_name", "(.*)")
            and on () (kube_node_info{cluster=""} or last_over_time(runtime_enforcer_controller_excluded_node{cluster=""}[5m]))
          )
          unless on (cluster, node) (
            kube_node_info{os_image=~"Windows.*"}
            unless on (cluster) last_over_time(runtime_enforcer_controller_leader[5m]) == 1
            unless on () (
              last_over_time(runtime_enforcer_controller_leader[5m]) == 1
              and on () (kube_node_info{cluster=""} or last_over_time(runtime_enforcer_controller_leader{cluster=""}[5m]))
            )
          )
      # The alert follows the node, because a DaemonSet replaces a rejected or evicted pod under a new name. It counts
      # minutes instead of using `for`, which an agent that is briefly ready between two crashes would reset.
      # A node that RuntimeEnforcerAgentDown already reports does not page twice.
      - alert: RuntimeEnforcerNodeWithoutAgent
        expr: |
          runtime_enforcer:node_without_ready_agent:bool
          and count_over_time(runtime_enforcer:node_without_ready_agent:bool[15m:1m]) > 10
          unless on (cluster, node) ALERTS{alertname="RuntimeEnforcerAgentDown", alertstate="firing"}
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Node {{ $labels.node }} has no agent
          description: The node has no enforcement or learning. Check its taints and free resources.
      # The agent restarts and reattaches within a minute. A release detaches the program just before the role changes.
      - alert: RuntimeEnforcerAgentDetached
        expr: |
          min by (cluster, node, pod) (min_over_time(runtime_enforcer_attached[5m])) == 0
          and on (cluster, node) runtime_enforcer_attached
          unless on (cluster, node, pod) max_over_time(runtime_enforcer_role{role="released"}[5m]) == 1
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The BPF program was detached on node {{ $labels.node }}
          description: >-
            The program was removed without "agent release". Nothing is enforced until the agent restarts and reattaches
            it, within a minute.
      - alert: RuntimeEnforcerProgramNotCalled
        expr: min by (cluster, node, pod) (runtime_enforcer_program_called) == 0
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The kernel of node {{ $labels.node }} does not call the attached program
          description: Nothing is enforced on the node. Run "agent status" for the cause and the remedy.
      - alert: RuntimeEnforcerNodeReleased
        expr: max by (cluster, node, pod) (runtime_enforcer_role{role="released"}) == 1
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Node {{ $labels.node }} was released
          description: An operator ran "agent release", so nothing is enforced. Run "agent resume" to restore enforcement.
      - alert: RuntimeEnforcerPoliciesOverridden
        expr: max by (cluster, node, pod, override) (runtime_enforcer_override_info{override!="none"}) == 1
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: All policies of node {{ $labels.node }} are overridden to {{ $labels.override }}
          description: An operator ran "agent override". Run "agent override --mode clear" to end the override.
      - alert: RuntimeEnforcerRuntimeDisconnected
        expr: min by (cluster, node, pod) (runtime_enforcer_nri_connected) == 0
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The container runtime of node {{ $labels.node }} is not connected to the agent
          description: New containers can run unchecked until the agent binds them. Check the agent's log and the NRI socket.
      - alert: RuntimeEnforcerNodeDegraded
        expr: max by (cluster, node, pod) (runtime_enforcer_degraded) == 1
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Executions can run unchecked on node {{ $labels.node }}
          description: The kernel can preempt and skip the BPF program. Run "agent status" for the remedy.
      # An exec is unchecked only if the kernel has skipped the program and each of its copies. A file check has no copy.
      - alert: RuntimeEnforcerExecChecksMissed
        expr: |
          sum by (cluster, node, pod) (
            min by (cluster, node, pod) (
              runtime_enforcer:agent_events:increase10m{event="kernel_misses"}
              or 0 * last_over_time(runtime_enforcer:agent_events:total{event="kernel_misses"}[10m])
            ) > 0
            or runtime_enforcer:agent_events:increase10m{event="file_misses"}
          )
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: An exec may have run unchecked on node {{ $labels.node }}
          description: >-
            The kernel skipped checks. Within ten minutes, up to {{ printf "%.0f" $value }} execs or library loads may have been
            unchecked. The kernel does not record whether they were in a container.
      - alert: RuntimeEnforcerContainersRefused
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event="refused"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Containers were refused on node {{ $labels.node }}
          description: Their policy does not exist or cannot be enforced. See the ContainerRefused Events of the pods.
      - alert: RuntimeEnforcerContainersUnenforced
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event=~"failed_open|bound_late"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Containers started unenforced on node {{ $labels.node }}
          description: The runtime did not call the agent, a policy arrived late, or agent.nriFailopen is set. See the Events of the pods.
      - alert: RuntimeEnforcerRecordsDropped
        expr: sum by (cluster, node, pod, place) (runtime_enforcer:agent_events:increase10m{event=~"drops|kernel_drops"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Records were dropped on node {{ $labels.node }} ({{ $labels.place }})
          description: '{{ printf "%.0f" $value }} records were dropped. The executions were still checked and counted.'
      - alert: RuntimeEnforcerLearningFull
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event="learning_full"})
        keep_firing_for: 50m
        labels:
          severity: info
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: A proposal is full (seen on node {{ $labels.node }})
          description: Find the proposal with the Full condition and complete its allow-list manually.

  - name: runtime-enforcer.policies
    rules:
      - alert: RuntimeEnforcerPolicyNotReady
        expr: max by (cluster, node, pod, state) (runtime_enforcer_policies{state="failed"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: '{{ printf "%.0f" $value }} policies failed to load on node {{ $labels.node }}'
          description: The status of each policy lists the affected nodes and the cause.
      - alert: RuntimeEnforcerClusterPolicyFailed
        expr: max by (cluster, policy_name) (runtime_enforcer_cluster_policy_namespaces{state="failed"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: 'Cluster policy {{ $labels.policy_name }} has failed in {{ printf "%.0f" $value }} namespaces'
          description: The status of the cluster policy lists the namespaces and the cause.
      # Not for a platform on which no agent can run: there, no setting could protect the pod.
      - alert: RuntimeEnforcerPodOnExcludedNode
        expr: max by (cluster, k8s_namespace_name, reason) (runtime_enforcer_pods_on_excluded_nodes{reason=~"NodeSelector|Affinity"}) > 0
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Pods in namespace {{ $labels.k8s_namespace_name }} run unchecked on an excluded node
          description: >-
            Their policy is in protect mode, but the agent's {{ if eq $labels.reason "Affinity" }}affinity{{ else }}nodeSelector{{ end }} excludes their node.
            To find them, run: kubectl runtime-enforcer workloads -n {{ $labels.k8s_namespace_name }}
      # 1 for each protection that a running workload had within the last hour, but not within the last five minutes.
      # The label policy_name is missing where the workload as a whole is no longer protected.
      - record: runtime_enforcer:workload_lost_protection:bool
        expr: |
          group by (cluster, k8s_namespace_name, workload_kind, workload, policy_name) (max_over_time(runtime_enforcer_workload_protection[1h]) == 1)
          unless on (cluster, k8s_namespace_name, workload_kind, workload, policy_name) max_over_time(runtime_enforcer_workload_protection[5m]) == 1
          and on (cluster, k8s_namespace_name, workload_kind, workload) runtime_enforcer_workload_protection
      # The controller's own count also covers the workloads that have no series of their own.
      - alert: RuntimeEnforcerWorkloadLostProtection
        expr: |
          group by (cluster, k8s_namespace_name) (
            runtime_enforcer:workload_lost_protection:bool
            or runtime_enforcer_workloads_lost_protection > 0
          )
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: 'A workload in namespace {{ $labels.k8s_namespace_name }} has lost its protection'
          description: >-
            A running workload is no longer protected by a policy that protected it within the last hour, so programs that
            this policy denied may now run.
            {{- range printf "topk by (cluster) (10, runtime_enforcer:workload_lost_protection:bool{cluster=%q, k8s_namespace_name=%q})"
            $labels.cluster $labels.k8s_namespace_name | query | sortByLabel "policy_name" | sortByLabel "workload" }}
            {{ .Labels.workload_kind }} {{ .Labels.workload }}
            {{ with .Labels.policy_name }}is no longer protected by policy {{ . }}{{ else }}no longer has the state "protected"{{ end }}.
            {{- end }}
            To see the state and the policies of each workload, run: kubectl runtime-enforcer workloads -n {{ $labels.k8s_namespace_name }}

  - name: runtime-enforcer.controller
    rules:
      - alert: RuntimeEnforcerNoController
        expr: |
          (
            group by (cluster) (kube_node_info{cluster!=""})
            unless on (cluster) runtime_enforcer_controller_leader == 1
            unless on () runtime_enforcer_controller_leader{cluster=""} == 1
            or on () absent(runtime_enforcer_controller_leader == 1)
          )
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: No controller is the leader
          description: Proposals are not promoted and statuses are not updated. Nodes continue to enforce.
      - alert: RuntimeEnforcerAgentsSilent
        expr: |
          max by (cluster, node_name) (runtime_enforcer_controller_silent_node)
          unless on (cluster, node_name)
          label_replace(kube_node_status_condition{condition="Ready", status="unknown"} == 1, "node_name", "$1", "node", "(.*)")
          unless on (node_name) (
            label_replace(kube_node_status_condition{condition="Ready", status="unknown"} == 1, "node_name", "$1", "node", "(.*)")
            and on () (kube_node_status_condition{condition="Ready", cluster=""} or runtime_enforcer_controller_silent_node{cluster=""})
          )
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The agent of node {{ $labels.node_name }} is not reporting to the controller
          description: Violations of the node raise no alert until the agent reports. Check the certificates and NetworkPolicies.
      - alert: RuntimeEnforcerNodeTainted
        expr: max by (cluster, node_name) (runtime_enforcer_controller_startup_taint) > 0
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Node {{ $labels.node_name }} still has its startup taint
          description: Its agent does not enforce or does not report to the controller, so the node gets no workloads.
      - alert: RuntimeEnforcerStatusBehind
        expr: max by (cluster) (runtime_enforcer_controller_oldest_unstored_entry_seconds) > 300
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Agent reports have been pending for {{ printf "%.0f" $value }} s
          description: The API server rejects or delays status updates of a policy or proposal. Check the controller's log.
      # Fires when the remaining lifetime is under a quarter of its six-day maximum: in the last quarter of a short
      # lifetime, or the last two days of a long one.
      - alert: RuntimeEnforcerCertificateEnding
        expr: |
          min by (cluster, certificate, node, pod) (runtime_enforcer_certificate_end_timestamp_seconds - time())
          < on (cluster, certificate, node) group_left
          max by (cluster, certificate, node) (max_over_time((runtime_enforcer_certificate_end_timestamp_seconds - time())[6d:1h])) / 4
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The certificate {{ $labels.certificate }} of pod {{ $labels.pod }} expires soon or has expired
          description: Renewal is overdue. Connections to this component fail once the certificate expires.

  - name: runtime-enforcer.sources
    rules:
      - alert: RuntimeEnforcerViolationMetricsMissing
        expr: |
          (
            group by (cluster) (kube_node_info{cluster!=""})
            unless on (cluster) runtime_enforcer_controller_violations_synced == 1
            unless on () runtime_enforcer_controller_violations_synced{cluster=""} == 1
            or on () absent(runtime_enforcer_controller_violations_synced == 1)
          )
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: No alert on a violation can fire
          description: Prometheus does not scrape the leading controller, or the controller cannot read the policies. Nodes continue to enforce.
      # Compares with the lowest number of agents in ten minutes, because Prometheus finds a new agent later than the controller.
      - alert: RuntimeEnforcerNodeMetricsMissing
        expr: |
          min by (cluster) (min_over_time(runtime_enforcer_controller_agents{state="reporting"}[10m]))
          - (
            count by (cluster) (group by (cluster, node, pod) (last_over_time(runtime_enforcer_role{node!=""}[5m])))
            or 0 * group by (cluster) (last_over_time(runtime_enforcer_controller_agents[10m]))
          ) > 0
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Prometheus does not scrape {{ printf "%.0f" $value }} agents
          description: No alert on the enforcement of their nodes can fire. Check the PodMonitor and networkPolicy.metricsFrom.
      - alert: RuntimeEnforcerKubeStateMetricsMissing
        expr: |
          (
            group by (cluster) (runtime_enforcer_controller_leader{cluster!=""})
            unless on (cluster) (kube_node_info and on (cluster) kube_pod_status_ready{namespace="RELEASE-NAMESPACE"})
            unless on () kube_node_info{cluster=""}
            or on () group(absent(kube_node_info) or absent(kube_pod_status_ready{namespace="RELEASE-NAMESPACE"}))
          )
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Prometheus has no metrics of kube-state-metrics
          description: RuntimeEnforcerAgentDown and RuntimeEnforcerNodeWithoutAgent cannot fire.
      - alert: RuntimeEnforcerCollectorDown
        expr: |
          (
            group by (cluster) (kube_node_info{cluster!=""})
            unless on (cluster) up{namespace="RELEASE-NAMESPACE", service="COLLECTOR-SERVICE"} == 1
            unless on () up{namespace="RELEASE-NAMESPACE", service="COLLECTOR-SERVICE", cluster=""} == 1
            or on () group(absent(up{namespace="RELEASE-NAMESPACE", service="COLLECTOR-SERVICE"} == 1))
          )
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The bundled collector is unavailable
          description: Violations do not reach its exporters. Alerts on violations do not depend on the collector.
