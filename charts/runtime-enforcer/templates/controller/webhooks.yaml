{{- $timeout := (.Values.controller.webhook).timeoutSeconds | default 10 }}
{{- $exempt := concat (list "kube-system" .Release.Namespace) (.Values.admission.exemptNamespaces | default list) | uniq }}
{{- /* AKS would edit each namespaceSelector, and Helm 4 then fails every upgrade on that conflict. */}}
{{- $more := dict "annotations" (dict "admissions.enforcer/disabled" "true") }}
{{- if eq .Values.certificates.mode "cert-manager-csi" }}
{{- $authority := printf "%s/%s-ca" .Release.Namespace (include "runtime-enforcer.fullname" .) }}
{{- $_ := set $more.annotations "cert-manager.io/inject-ca-from" $authority }}
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-mutating-webhook-configuration
  {{- include "runtime-enforcer.metadata" (list . "controller" $more) | nindent 2 }}
webhooks:
  # Check every new proposal, because a complete owner reference may be forged.
  - name: mutate-workloadpolicyproposals.rancher.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: {{ $timeout }}
    {{- include "runtime-enforcer.webhookClient" (list . "/mutate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE]
        resources: [workloadpolicyproposals]
{{- /* Pods that come with the annotation must be checked. For other pods the call is optional. */}}
  {{- range $name, $failurePolicy := dict "check" "Fail" "mark" "Ignore" }}
  - name: {{ $name }}-namespace-default.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ $failurePolicy }}
    timeoutSeconds: {{ min $timeout 5 }}
    {{- include "runtime-enforcer.webhookClient" (list $ "/mutate-namespace-default") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    namespaceSelector:
      matchExpressions:
        - key: runtimeenforcer.kubewarden.io/require-policy
          operator: Exists
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ toJson $exempt }}
    matchConditions:
      - name: no-policy-label
        expression: object.metadata.?labels[?'runtimeenforcer.kubewarden.io/policy'].orValue('') == ''
      - name: annotation
        expression: >-
          object.metadata.?annotations[?'runtimeenforcer.kubewarden.io/namespace-default'].hasValue() == {{ eq $name "check" }}
  {{- end }}
  # Creates the managed policy of a new namespace before its first pod, and warns of an excluded node. Safe to skip:
  # agents then bind the pod late.
  - name: mark-managed-policy.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 3 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/mutate-managed-policy") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ toJson $exempt }}
    matchConditions:
      - name: not-static
        expression: "!object.metadata.?annotations[?'kubernetes.io/config.mirror'].hasValue()"
{{- /* A request that could leave a wrong author must be checked. Without a controller, others leave none. */}}
  {{- range $name, $failurePolicy := dict "check" "Fail" "mark" "Ignore" }}
  - name: {{ $name }}-authors.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ $failurePolicy }}
    {{- if eq $name "check" }}
    # A later webhook can add a label to a request for a pause. The second call removes that label.
    reinvocationPolicy: IfNeeded
    {{- end }}
    timeoutSeconds: {{ min $timeout 5 }}
    {{- include "runtime-enforcer.webhookClient" (list $ "/mutate-authors") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies, clusterworkloadpolicies]
    matchConditions:
      - name: not-controller
        expression: >-
          request.userInfo.username
          != 'system:serviceaccount:{{ $.Release.Namespace }}:{{ include "runtime-enforcer.controllerName" $ }}'
      - name: sets-author
        expression: >-
          object.metadata.?annotations.orValue({}).exists(key,
          (oldObject == null || oldObject.metadata.?annotations[?key] != object.metadata.annotations[?key])
          && (key == 'runtimeenforcer.kubewarden.io/changed-by'
          || key == 'runtimeenforcer.kubewarden.io/pause-request'
          || key.startsWith('runtimeenforcer.kubewarden.io/acknowledged-by-')
          || (key.startsWith('runtimeenforcer.kubewarden.io/acknowledge-')
          && key.replace('/acknowledge-', '/acknowledged-by-') in object.metadata.annotations))) == {{ eq $name "check" }}
  {{- end }}
  {{- if include "runtime-enforcer.waitsForAgent" . }}
  # Gives a pod whose binding was refused the reason Unschedulable, so that autoscalers keep the new node for that pod.
  - name: mark-waiting-pod.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/mutate-waiting-pod") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods/status]
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ toJson $exempt }}
    matchConditions:
      - name: binding-refused
        expression: >-
          object.status.?conditions.orValue([]).exists(c, c.?reason.orValue('') == 'SchedulerError'
          && c.?message.orValue('').contains('waits for the agent of Runtime Enforcer'))
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ include "runtime-enforcer.fullname" . }}-validating-webhook-configuration
  {{- include "runtime-enforcer.metadata" (list . "controller" $more) | nindent 2 }}
webhooks:
  - name: validate-workloadpolicyproposals.rancher.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: {{ $timeout }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicyproposal") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicyproposals]
    matchConditions:
      - name: labelled
        expression: has(object.metadata.labels) && 'runtimeenforcer.kubewarden.io/promote' in object.metadata.labels
  - name: validate-workloadpolicies.rancher.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: {{ $timeout }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-runtimeenforcer-kubewarden-io-v1alpha1-workloadpolicy") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [DELETE]
        resources: [workloadpolicies]
    {{- include "runtime-enforcer.unmanagedPolicies" . | nindent 4 }}
  # Called only for changed rules, so that a change of the mode works while the controller is unavailable.
  - name: validate-cluster-policy.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: {{ $timeout }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-allow-lists") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [clusterworkloadpolicies]
    matchConditions:
      - name: rules-changed
        expression: >-
          oldObject == null || object.spec.executables != oldObject.spec.executables
          || object.spec.?exceptions.orValue([]) != oldObject.spec.?exceptions.orValue([])
          || (has(object.spec.trial) && object.spec.?trial != oldObject.spec.?trial)
  # Called only for changed patterns, so that every other edit works while the controller is unavailable.
  - name: validate-patterns.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: {{ $timeout }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-allow-lists") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies, workloadpolicyproposals]
    {{- include "runtime-enforcer.unmanagedPolicies" . | nindent 4 }}
    matchConditions:
      - name: patterns-changed
        expression: >-
          object.spec.?exceptions.orValue([]).exists(e, has(e.executables)
          && (oldObject == null || !(e in oldObject.spec.?exceptions.orValue([]))))
          || ['allowedPatterns', 'allowedLibraries', 'allowedDrift', 'shellCallers', 'denied',
          'allowedShellCommands'].exists(f,
          (object.spec.?defaultRules.?executables[?f].hasValue()
          && (oldObject == null || object.spec.defaultRules.executables[f]
          != oldObject.spec.?defaultRules.?executables[?f].orValue([])))
          || object.spec.?rulesByContainer.orValue({}).exists(c,
          object.spec.rulesByContainer[c].?executables[?f].hasValue()
          && (oldObject == null || object.spec.rulesByContainer[c].executables[f]
          != oldObject.spec.?rulesByContainer[?c].?executables[?f].orValue([]))))
  # Warns about paths that probably name no file, about impossible workload names, and about changes that lower protection.
  - name: validate-paths.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-allow-lists") | nindent 4 }}
    rules:
      - apiGroups: [runtimeenforcer.kubewarden.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [workloadpolicies, clusterworkloadpolicies]
    {{- include "runtime-enforcer.unmanagedPolicies" . | nindent 4 }}
    matchConditions:
      - name: spec-or-exceptions-changed
        expression: >-
          oldObject == null || object.spec != oldObject.spec
          || object.metadata.?labels[?'runtimeenforcer.kubewarden.io/temporary-exceptions']
          != oldObject.metadata.?labels[?'runtimeenforcer.kubewarden.io/temporary-exceptions']
  {{- if .Values.admission.recordSessions }}
  # Records who starts a session, and never refuses it.
  - name: record-sessions.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-session") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CONNECT, UPDATE]
        resources: [pods/exec, pods/ephemeralcontainers]
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [{{ quote .Release.Namespace }}]
  {{- end }}
  {{- if include "runtime-enforcer.waitsForAgent" . }}
  # Keeps protected pods off a new node until its agent is ready. Without a controller, pods are scheduled as usual.
  - name: wait-for-agent.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-binding") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods/binding]
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ toJson $exempt }}
  {{- end }}
  # Safe to skip: the agent refuses containers whose policy does not exist.
  - name: validate-pod-policy-label.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-policy-label") | nindent 4 }}
    rules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    objectSelector:
      matchExpressions:
        - key: runtimeenforcer.kubewarden.io/policy
          operator: Exists
  # Warns only. A workload created by a controller is covered by the check of its owner.
  - name: validate-workload-policy-label.runtimeenforcer.kubewarden.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: {{ min $timeout 2 }}
    {{- include "runtime-enforcer.webhookClient" (list . "/validate-policy-label") | nindent 4 }}
    rules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [deployments, daemonsets, statefulsets, replicasets]
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [jobs, cronjobs]
    matchConditions:
      - name: not-controlled
        expression: >-
          !has(object.metadata.ownerReferences)
          || !object.metadata.ownerReferences.exists(o, has(o.controller) && o.controller)
      # A policy that applies without a label can deny a probe or hook too, and a named node can be excluded.
      - name: labelled-or-probed
        expression: >-
          (request.kind.kind == 'CronJob' ? object.spec.jobTemplate : object).spec.template.spec.?nodeName.hasValue() ||
          ['containers', 'initContainers'].exists(field,
          (request.kind.kind == 'CronJob' ? object.spec.jobTemplate : object).spec.template.spec[?field].orValue([])
          .exists(c, c.?startupProbe.?exec.hasValue() || c.?readinessProbe.?exec.hasValue()
          || c.?livenessProbe.?exec.hasValue() || c.?lifecycle.?postStart.?exec.hasValue()
          || c.?lifecycle.?preStop.?exec.hasValue()))
          || [object, oldObject].exists(o, o != null && (request.kind.kind == 'CronJob'
          ? [o, o.spec.jobTemplate, o.spec.jobTemplate.spec.template] : [o, o.spec.template]).exists(part,
          part.?metadata.?labels[?'runtimeenforcer.kubewarden.io/policy'].hasValue()))
