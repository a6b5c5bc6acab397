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
            Denied {{ or $labels.executable "other programs" }} in
            {{ $labels.workload_kind }} {{ $labels.k8s_namespace_name }}/{{ $labels.workload }}
          description: &violation-description >-
            {{ if eq $labels.caller "Runtime" "FirstProgram" }}The container runtime{{ else }}{{ or $labels.caller "An unknown program" }}{{ end }}
            {{ if eq $labels.outcome "denied" }}tried to {{ if eq $labels.loaded_as "Library" }}load{{ else }}start{{ end }}
            {{- else if eq $labels.loaded_as "Library" }}loaded{{ else }}started{{ end }}
            {{ or $labels.executable "other programs" }} in container {{ $labels.container_name }}.
            Policy {{ $labels.k8s_namespace_name }}/{{ $labels.policy_name }}
            {{ if eq $labels.outcome "denied" }}denied this{{ else }}does not allow this, but only reported it{{ end }}
            (reason: {{ or $labels.reason "unknown" }}).
            {{- if eq $labels.cause "droppedProgram" }} The file is in a writable place, or was changed after the container started, so an attacker may have put it there.
            {{- else if eq $labels.cause "applicationShell" }} A shell that an application starts may be a command injection.
            {{- else if eq $labels.cause "session" }} The command probably came from kubectl exec or kubectl debug.
            {{- end }}
            {{- if $labels.open }} The workload was in temporary monitor mode, which {{ or $labels.opened_by "an unknown user" }} had switched on until {{ $labels.open_until }}.{{ end }}
            {{- with $labels.image }} This alert covers all Jobs and other one-off pods of the image {{ . }}.{{ end }}
            For the details and the next steps, run: kubectl runtime-enforcer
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
            Ran {{ or $labels.executable "other programs" }} in
            {{ $labels.workload_kind }} {{ $labels.k8s_namespace_name }}/{{ $labels.workload }}, against its policy{{ if $labels.open }}, during temporary monitor mode{{ end }}
          description: *violation-description
      - alert: RuntimeEnforcerViolationsOmitted
        expr: max by (cluster, k8s_namespace_name, severity, mode) (runtime_enforcer_violation_series_omitted) > 0
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: '{{ $labels.severity }}'
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Namespace {{ $labels.k8s_namespace_name }} has too many violations to alert on each of them
          description: >-
            The number of alerts is limited, so {{ printf "%.0f" $value }} recent violations in namespace
            {{ $labels.k8s_namespace_name }} have no alert of their own. An attack could be among them. To list the
            violations, run: kubectl runtime-enforcer violations -n {{ $labels.k8s_namespace_name }} --since 1h -o wide
      - alert: RuntimeEnforcerViolationsOpen
        expr: max by (cluster, k8s_namespace_name, policy_name) (last_over_time(runtime_enforcer_active_violations[5m])) > 0
        for: 1h
        labels:
          severity: info
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Policy {{ $labels.k8s_namespace_name }}/{{ $labels.policy_name }} has unresolved violations
          description: >-
            Policy {{ $labels.k8s_namespace_name }}/{{ $labels.policy_name }} has had unresolved violations for an hour, and
            now has {{ printf "%.0f" $value }}. Allow each program that the workload needs, and acknowledge the other
            violations. To list them, run: kubectl runtime-enforcer violations -n {{ $labels.k8s_namespace_name }} --policy
            {{ $labels.policy_name }}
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
          description: >-
            The exception applies to {{ $labels.covers }}. When the exception ends, the programs that only it allows become
            violations again, and protect mode denies them. Renew the exception if they are still needed. To list the
            exceptions, run: kubectl runtime-enforcer policy exceptions -A
      # A new leader does not know the pauses that were renewed, so the rule keeps the earliest time that it has seen.
      - record: runtime_enforcer:pause_limit_timestamp_seconds:min
        expr: |
          min by (cluster, k8s_namespace_name, covers) (
            runtime_enforcer_pause_limit_timestamp_seconds
            or label_replace(last_over_time(runtime_enforcer:pause_limit_timestamp_seconds:min[5m]), "earlier", "true", "", "")
            and on (cluster, k8s_namespace_name, covers) runtime_enforcer_pause_limit_timestamp_seconds
          )
      - alert: RuntimeEnforcerPausedTooLong
        expr: runtime_enforcer:pause_limit_timestamp_seconds:min < time()
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: '{{ or $labels.k8s_namespace_name "RELEASE-NAMESPACE" }}'
        annotations:
          summary: The denials have been paused for a long time in {{ with $labels.k8s_namespace_name }}namespace {{ . }}{{ else }}all namespaces{{ end }}
          description: >-
            Temporary monitor mode has applied to {{ $labels.covers }} for longer than the chart value rbac.maxPause, so
            forbidden programs are only reported there. To see who started the pause, and why, run: kubectl runtime-enforcer
            policy exceptions {{ with $labels.k8s_namespace_name }}-n {{ . }}{{ else }}-A{{ end }}

  - name: runtime-enforcer.nodes
    rules:
      # 1 for an agent that started within ten minutes.
      - record: runtime_enforcer:agent_is_new:bool
        expr: |
          group by (cluster, node, pod) (runtime_enforcer_start_time_seconds > time() - 600)
      # The counters on which alerts rest. Those named kernel_… continue from one agent of a node to the next.
      - record: runtime_enforcer:agent_events:total
        expr: |
          sum by (cluster, node, pod, event, place) (
            label_replace(label_replace(runtime_enforcer_program_misses_total{program=~"check_.*"}, "place", "$1", "program", "(.*)"), "event", "kernel_misses", "", "")
            or label_replace(runtime_enforcer_program_misses_total{program!~"check_.*"}, "event", "file_misses", "", "")
            or label_replace(runtime_enforcer_drops_total{place=~"learning_ring|violation_ring"}, "event", "kernel_drops", "", "")
            or label_replace(runtime_enforcer_drops_total{place!~"learning_ring|violation_ring"}, "event", "drops", "", "")
            or label_replace(label_replace(runtime_enforcer_export_lost_records_total, "place", "export_$1", "reason", "(.*)"), "event", "drops", "", "")
            or label_replace(runtime_enforcer_containers_refused_total, "event", "refused", "", "")
            or label_replace(runtime_enforcer_containers_failed_open_total, "event", "failed_open", "", "")
            or label_replace(runtime_enforcer_containers_bound_late_total, "event", "bound_late", "", "")
            or label_replace(runtime_enforcer_gate_passed_containers_total{reason=~"limit|daemon-set|no-agent-pod|no-list|cannot-mark"}, "event", "gate_opened", "", "")
            or label_replace(runtime_enforcer_gate_passed_containers_total{reason=~"fail-open|exempt|undecided|not-stopped|unknown"}, "event", "gate_passed", "", "")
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
      # 1 for each ready pod of the agent. An agent that has handed its node to a new agent stays ready, on standby.
      - record: runtime_enforcer:ready_agent:bool
        expr: |
          group by (cluster, node, pod) (
            kube_pod_info{namespace="RELEASE-NAMESPACE", created_by_kind="DaemonSet", created_by_name="AGENT-DAEMONSET"}
            and on (cluster, namespace, pod) kube_pod_status_ready{namespace="RELEASE-NAMESPACE", condition="true"} == 1
          )
      # 1 for each unready pod of the agent on a node that has no ready one. A node that is unreachable is left out, because
      # every node that leaves the cluster is unreachable first. Without kube_pod_info, the series has no label `node`, and
      # only the DaemonSet's status can show that every node has a ready agent.
      - record: runtime_enforcer:unready_agent:bool
        expr: |
          (
            group by (cluster, namespace, pod) (
              max by (cluster, namespace, pod) (kube_pod_status_ready{namespace="RELEASE-NAMESPACE", pod=~"AGENT-DAEMONSET-[a-z0-9]+", condition="true"}) == 0
              unless on (cluster, namespace) kube_daemonset_status_number_unavailable{namespace="RELEASE-NAMESPACE", daemonset="AGENT-DAEMONSET"} == 0
            )
            * on (cluster, namespace, pod) group_left (node) (
              topk by (cluster, namespace, pod) (1, kube_pod_info{namespace="RELEASE-NAMESPACE"})
              or on (cluster, namespace, pod) group by (cluster, namespace, pod) (kube_pod_status_ready{namespace="RELEASE-NAMESPACE"})
            )
          )
          unless on (cluster, node) runtime_enforcer:ready_agent:bool
          unless on (cluster, node) kube_node_status_condition{condition="Ready", status="unknown"} == 1
      # A node pages only once. So the alert names only the node's oldest unready pod, and whichever of this alert and
      # RuntimeEnforcerNodeWithoutAgent fires first keeps the other silent. The chart value alertLabels can replace the
      # label `cluster` of an alert, so the last clause matches an alert of an unknown cluster by its node alone.
      - alert: RuntimeEnforcerAgentDown
        expr: |
          (
            bottomk by (cluster, node) (
              1,
              runtime_enforcer:unready_agent:bool{node!=""}
              * on (cluster, pod) group_left () max by (cluster, pod) (kube_pod_created{namespace="RELEASE-NAMESPACE"})
              or runtime_enforcer:unready_agent:bool{node!=""}
            )
            or runtime_enforcer:unready_agent:bool{node=""}
          )
          unless on (cluster, node) ALERTS{alertname="RuntimeEnforcerNodeWithoutAgent", alertstate="firing"}
          unless on (node) (ALERTS{alertname="RuntimeEnforcerNodeWithoutAgent", alertstate="firing"} unless on (cluster) kube_node_info)
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: critical
          daemonset: AGENT-DAEMONSET
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The agent {{ $labels.pod }}{{ with $labels.node }} of node {{ . }}{{ end }} is not ready
          description: >-
            The agent has not been ready for five minutes. Containers that it has already bound to their policies stay
            protected. New containers in protect mode cannot start on its node until the agent is back, or until the gate opens
            after the time in the chart value agent.gate.maxWait. They then start unchecked. To find the cause, run: kubectl runtime-enforcer doctor
      # 1 for a reachable node that should have an agent, and has no ready agent pod or only ones on standby. A ready pod
      # whose role is not scraped counts as a working agent.
      # If Prometheus has no readiness of pods at all, every agent pod counts as ready. Otherwise all nodes would page.
      # The controller names the nodes that cannot have an agent. A kubelet can report any operating system, so a node
      # is left out for running Windows only while no controller is scraped.
      - record: runtime_enforcer:node_without_ready_agent:bool
        expr: |
          max by (cluster, node) (kube_node_info)
          unless on (cluster) runtime_enforcer:cluster_without_product:bool
          unless on (cluster, node) (
            runtime_enforcer:ready_agent:bool
            unless on (cluster, pod) runtime_enforcer_role{role="standby"} == 1
            unless on (pod) (
              runtime_enforcer_role{role="standby"} == 1
              and on () (kube_node_info{cluster=""} or runtime_enforcer_role{cluster=""})
            )
          )
          unless on (cluster, node) (
            kube_pod_info{namespace="RELEASE-NAMESPACE", created_by_kind="DaemonSet", created_by_name="AGENT-DAEMONSET"}
            unless on (cluster) kube_pod_status_ready{namespace="RELEASE-NAMESPACE"}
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
          unless on (node) (ALERTS{alertname="RuntimeEnforcerAgentDown", alertstate="firing"} unless on (cluster) kube_node_info)
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Node {{ $labels.node }} has no working agent
          description: >-
            Node {{ $labels.node }} has had no working agent of Runtime Enforcer for more than ten of the last 15 minutes, so
            new containers there have to wait, or start unchecked. The kubelet may be rejecting the agent's pods because its disk is
            full, or a taint, a quota or missing resources may keep them off the node. During an upgrade, the previous agent
            may have handed the node to a new agent that does not become ready. To find the cause, run: kubectl
            runtime-enforcer doctor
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
          summary: The eBPF program that enforces policies was removed on node {{ $labels.node }}
          description: >-
            Something other than the command "agent release" removed the eBPF program from the kernel of node
            {{ $labels.node }}. No policy is enforced there until the agent restarts and attaches the program again, which
            it does within a minute. If this happens again, find out what deletes /sys/fs/bpf/runtime-enforcer on the node.
      - alert: RuntimeEnforcerProgramNotCalled
        expr: min by (cluster, node, pod) (runtime_enforcer_program_called) == 0
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The kernel of node {{ $labels.node }} does not run the eBPF program that enforces policies
          description: >-
            The eBPF program is attached on node {{ $labels.node }}, but the kernel does not call it when a program starts,
            so no policy is enforced there. To see the cause and how to repair it, run: kubectl -n RELEASE-NAMESPACE exec
            {{ $labels.pod }} -- agent status
      - alert: RuntimeEnforcerNodeReleased
        expr: max by (cluster, node, pod) (runtime_enforcer_role{role="released"}) == 1
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Enforcement was switched off on node {{ $labels.node }}
          description: >-
            An administrator ran "agent release" on node {{ $labels.node }}, so no policy is enforced there. To enforce the policies
            again, run: kubectl -n RELEASE-NAMESPACE exec {{ $labels.pod }} -- agent resume
      - alert: RuntimeEnforcerPoliciesOverridden
        expr: max by (cluster, node, pod, override) (runtime_enforcer_override_info{override!="none"}) == 1
        for: 1m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: >-
            All policies on node {{ $labels.node }} were switched {{ if eq $labels.override "off" }}off{{ else }}to
            {{ $labels.override }} mode{{ end }}
          description: >-
            An administrator ran "agent override" on node {{ $labels.node }}, so no policy denies anything there. To give each
            policy its own mode again, run: kubectl -n RELEASE-NAMESPACE exec {{ $labels.pod }} -- agent override --mode
            clear
      - alert: RuntimeEnforcerRuntimeDisconnected
        expr: min by (cluster, node, pod) (runtime_enforcer_nri_connected) == 0
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The container runtime of node {{ $labels.node }} is not connected to the agent
          description: >-
            The agent on node {{ $labels.node }} has lost its NRI connection, through which the container runtime announces
            new containers. New containers therefore have to wait, or run unchecked until the agent finds them. To test the connection,
            run: kubectl -n RELEASE-NAMESPACE exec {{ $labels.pod }} -- agent check
      - alert: RuntimeEnforcerNodeDegraded
        expr: max by (cluster, node, pod) (runtime_enforcer_degraded) == 1
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Programs can start unchecked on node {{ $labels.node }}
          description: >-
            The kernel of node {{ $labels.node }} is configured so that it can skip the eBPF program that enforces policies.
            A forbidden program can then start without being denied or reported. To see how to repair the node, run: kubectl
            -n RELEASE-NAMESPACE exec {{ $labels.pod }} -- agent status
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
          summary: A program may have started unchecked on node {{ $labels.node }}
          description: >-
            The kernel of node {{ $labels.node }} skipped the eBPF program that enforces policies. Within the last ten
            minutes, up to {{ printf "%.0f" $value }} programs or libraries may have been started or loaded without a check.
            The kernel does not record whether that happened in a container. To see how to repair the node, run: kubectl -n
            RELEASE-NAMESPACE exec {{ $labels.pod }} -- agent status
      - alert: RuntimeEnforcerContainersRefused
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event="refused"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The agent prevented containers from starting on node {{ $labels.node }}
          description: >-
            The agent on node {{ $labels.node }} refused to start containers because it could not apply their policy, for
            example because the policy does not exist. To see the pods and the causes, run: kubectl get events -A
            --field-selector reason=ContainerRefused
      - alert: RuntimeEnforcerContainersUnenforced
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event=~"failed_open|bound_late|gate_passed"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Containers started without their policy on node {{ $labels.node }}
          description: >-
            Containers on node {{ $labels.node }} ran unchecked, at least for a while. Either they started before the agent
            was connected or had their policy, or a setting such as agent.nriFailopen let them start without it. The Events
            ContainerBoundLate, ContainerStartedUnchecked, ContainerUnchecked and ContainerUnenforced name the pods. Delete
            such a pod if you doubt what it ran.
      # Only an agent can report the gate, so this alert fires when the agent is back. Until then, RuntimeEnforcerAgentDown
      # does. The second part finds a gate that stays open beside a working agent.
      - alert: RuntimeEnforcerGateOpened
        expr: |
          sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event="gate_opened"})
          or (
            count by (cluster, node, pod) (
              runtime_enforcer_gate_state_info{state=~"no-agent-pod|no-list|cannot-mark|disconnected"}
              and runtime_enforcer_gate_state_info offset 5m
            )
            and on (cluster, node, pod) runtime_enforcer_nri_connected == 1
          )
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Protected containers did not have to wait for the agent on node {{ $labels.node }}
          description: >-
            The gate keeps protected containers from starting while no agent answers on their node. On node
            {{ $labels.node }}, the gate has opened or is not running, for example because the agent was away for longer
            than the chart value agent.gate.maxWait. To see the containers that started unchecked, and why, run: kubectl get
            events -A --field-selector reason=ContainerStartedUnchecked
      - alert: RuntimeEnforcerRecordsDropped
        expr: sum by (cluster, node, pod, place) (runtime_enforcer:agent_events:increase10m{event=~"drops|kernel_drops"})
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The agent on node {{ $labels.node }} dropped records ({{ $labels.place }})
          description: >-
            Within the last ten minutes, the agent on node {{ $labels.node }} dropped {{ printf "%.0f" $value }} records at
            the stage "{{ $labels.place }}". Policies were still enforced, but programs can be missing from violations,
            proposals, logs or exported records. The runbook of this alert gives the usual cause for each stage.
      - alert: RuntimeEnforcerLearningFull
        expr: sum by (cluster, node, pod) (runtime_enforcer:agent_events:increase10m{event="learning_full"})
        keep_firing_for: 50m
        labels:
          severity: info
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: A proposal cannot hold all programs that node {{ $labels.node }} has learned
          description: >-
            The agent on node {{ $labels.node }} left programs out of a proposal, because the proposal has reached a size
            limit or their paths are invalid. A policy that is promoted from that proposal would not allow them. Find the
            proposal that has the condition Full, and add the missing programs to its policy before you switch to protect
            mode.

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
          summary: Node {{ $labels.node }} cannot load {{ printf "%.0f" $value }} policies
          description: >-
            The agent on node {{ $labels.node }} failed to load {{ printf "%.0f" $value }} policies into the kernel, so
            their current rules are not enforced there. The status of each such policy names the node and the cause. To find
            the policies with the status Failed, run: kubectl runtime-enforcer policy list -A
      - alert: RuntimeEnforcerClusterPolicyFailed
        expr: max by (cluster, policy_name) (runtime_enforcer_cluster_policy_namespaces{state="failed"}) > 0
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: 'Cluster policy {{ $labels.policy_name }} has failed in {{ printf "%.0f" $value }} namespaces'
          description: >-
            The current rules of cluster policy {{ $labels.policy_name }} are not fully in force in
            {{ printf "%.0f" $value }} namespaces. To see these namespaces and the causes, read status.namespacesWithIssues
            in the output of: kubectl get clusterworkloadpolicy {{ $labels.policy_name }} -o yaml
      # Not for a platform on which no agent can run: there, no setting could protect the pod.
      - alert: RuntimeEnforcerPodOnExcludedNode
        expr: max by (cluster, k8s_namespace_name, reason) (runtime_enforcer_pods_on_excluded_nodes{reason=~"NodeSelector|Affinity"}) > 0
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: '{{ $labels.k8s_namespace_name }}'
        annotations:
          summary: Pods in namespace {{ $labels.k8s_namespace_name }} run unchecked on a node without an agent
          description: >-
            These pods have a policy in protect mode, but the chart value
            agent.{{ if eq $labels.reason "Affinity" }}affinity{{ else }}nodeSelector{{ end }} keeps the agent off their
            node, so nothing enforces the policy. Move the pods, or let the agent run on that node. To find their workloads,
            run: kubectl runtime-enforcer workloads -n {{ $labels.k8s_namespace_name }}
      # 1 for each protection that a running workload had within the last hour, but not within the last five minutes.
      # The label policy_name is missing where the workload as a whole is no longer protected.
      # A CronJob has series only while it runs, which may be shorter than the five minutes for which the alert waits. So
      # the second part counts a CronJob for ten minutes after a run. It looks back 70 minutes to cover an hourly CronJob.
      - record: runtime_enforcer:workload_lost_protection:bool
        expr: |
          (
            group by (cluster, k8s_namespace_name, workload_kind, workload, policy_name) (max_over_time(runtime_enforcer_workload_protection[1h]) == 1)
            unless on (cluster, k8s_namespace_name, workload_kind, workload, policy_name) max_over_time(runtime_enforcer_workload_protection[5m]) == 1
            and on (cluster, k8s_namespace_name, workload_kind, workload) runtime_enforcer_workload_protection
          ) or (
            group by (cluster, k8s_namespace_name, workload_kind, workload, policy_name) (max_over_time(runtime_enforcer_workload_protection{workload_kind="CronJob"}[70m]) == 1)
            unless on (cluster, k8s_namespace_name, workload_kind, workload, policy_name) max_over_time(runtime_enforcer_workload_protection{workload_kind="CronJob"}[10m]) == 1
            and on (cluster, k8s_namespace_name, workload_kind, workload) max_over_time(runtime_enforcer_workload_protection{workload_kind="CronJob"}[10m])
          )
      # The controller's own count also covers the workloads that have no series of their own, and the unprotected
      # workloads that have replaced a protected workload under another name.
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
            A workload is no longer protected by a policy that protected it within the last hour, or an unprotected workload
            with the same image has replaced it. Programs that the policy denied may now run.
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
          summary: No controller of Runtime Enforcer is active
          description: >-
            No controller has been the leader for five minutes, or Prometheus cannot scrape the leader. Without a leader,
            proposals are not promoted and new violations do not appear in the status of a policy. The nodes continue to
            enforce their policies. To find the cause, run: kubectl runtime-enforcer doctor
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
          description: >-
            The controller has had no report from an agent on node {{ $labels.node_name }} for five minutes, so violations
            on that node raise no alert. The node may have no working agent, for example because the kubelet has evicted it.
            The command "kubectl runtime-enforcer doctor" checks that. If the agent works, the controller cannot connect to
            it, and the controller's log shows why: kubectl -n RELEASE-NAMESPACE logs -l app.kubernetes.io/component=controller
      - alert: RuntimeEnforcerNodeTainted
        expr: max by (cluster, node_name) (runtime_enforcer_controller_startup_taint) > 0
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Node {{ $labels.node_name }} is still waiting for its agent
          description: >-
            Node {{ $labels.node_name }} has had the startup taint of Runtime Enforcer for ten minutes, so no workloads are
            scheduled there. The controller removes the taint once the node's agent reports that it enforces policies. To
            find the cause, run: kubectl runtime-enforcer doctor
      # If only one object's status cannot be written, the controller discards its reports before they are old enough for
      # the first clause.
      - alert: RuntimeEnforcerStatusBehind
        expr: |
          max by (cluster) (runtime_enforcer_controller_oldest_unstored_entry_seconds) > 300
          or sum by (cluster) (increase(runtime_enforcer_controller_entries_refused_total{reason="NotStored"}[15m])) > 0
        for: 5m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The controller is behind with the statuses of policies or proposals
          description: >-
            The controller has not been able to store what the agents reported, so violations or learned programs appear
            late or were discarded. The API server may be rejecting or delaying its status updates. To see the error, run:
            kubectl -n RELEASE-NAMESPACE logs -l app.kubernetes.io/component=controller
      # Fires when the remaining lifetime is under a quarter of its six-day maximum: in the last quarter of a short
      # lifetime, or the last two days of a long one. The maximum ignores remaining lifetimes of eight days or more, or
      # a switch from a long lifetime to a much shorter one would fire the alert. A missing or expired certificate
      # fires it whatever the history.
      - alert: RuntimeEnforcerCertificateEnding
        expr: |
          min by (cluster, certificate, node, pod) (runtime_enforcer_certificate_end_timestamp_seconds - time())
          < on (cluster, certificate, node) group_left
          max by (cluster, certificate, node) (max_over_time((runtime_enforcer_certificate_end_timestamp_seconds - time() < 8 * 86400)[6d:1h])) / 4
          or min by (cluster, certificate, node, pod) (runtime_enforcer_certificate_end_timestamp_seconds - time()) < 0
        for: 15m
        keep_firing_for: 5m
        labels:
          severity: critical
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: The certificate {{ $labels.certificate }} of pod {{ $labels.pod }} expires soon or has expired
          description: >-
            The certificate {{ $labels.certificate }} of pod {{ $labels.pod }} is missing, or should have been renewed by
            now. Without a valid certificate, connections to or from that pod fail. Check cert-manager, the controller or
            your own Secret, depending on the chart value certificates.mode.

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
          summary: Violations cannot raise alerts, because the controller's metrics are missing
          description: >-
            For ten minutes, Prometheus has had no metrics about violations. Either Prometheus does not scrape the leading
            controller, or the controller cannot read the policies. The nodes continue to enforce their policies. Check the
            controller's target in Prometheus, and run: kubectl runtime-enforcer doctor
      # Compares with the lowest number of agents in ten minutes, because Prometheus finds a new agent later than the controller.
      # It counts the scraped nodes instead of their pods, because an agent on standby is scraped but does not report.
      - alert: RuntimeEnforcerNodeMetricsMissing
        expr: |
          min by (cluster) (min_over_time(runtime_enforcer_controller_agents{state="reporting"}[10m]))
          - (
            count by (cluster) (group by (cluster, node) (last_over_time(runtime_enforcer_role{node!=""}[5m])))
            or 0 * group by (cluster) (last_over_time(runtime_enforcer_controller_agents[10m]))
          ) > 0
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
          namespace: RELEASE-NAMESPACE
        annotations:
          summary: Prometheus does not scrape {{ printf "%.0f" $value }} agents
          description: >-
            Prometheus has no metrics of {{ printf "%.0f" $value }} running agents of Runtime Enforcer, so it cannot alert
            if enforcement fails on their nodes. Check that Prometheus selects the chart's PodMonitor, and that the chart
            value networkPolicy.metricsFrom lets Prometheus reach the agents.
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
          description: >-
            The alerts RuntimeEnforcerAgentDown and RuntimeEnforcerNodeWithoutAgent need the metrics of nodes and pods from
            kube-state-metrics. Without them, these alerts cannot show which nodes have a working agent. Install
            kube-state-metrics, and let Prometheus scrape it.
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
          summary: The OpenTelemetry Collector of Runtime Enforcer is unavailable
          description: >-
            Prometheus has been unable to reach the chart's OpenTelemetry Collector for ten minutes. While the collector is
            down, violations are not exported, and their records can be lost. Enforcement and the alerts on violations still
            work. To see the collector's errors, run: kubectl -n RELEASE-NAMESPACE logs -l
            app.kubernetes.io/component=otel-collector
