{{- if .Values.rbac.userRoles }}
{{- $fullname := include "runtime-enforcer.fullname" . }}
# Users who can view a namespace can view its policies and proposals.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-viewer
  {{- include "runtime-enforcer.metadata" (list . "" (dict "labels" (dict "rbac.authorization.k8s.io/aggregate-to-view" "true"))) | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [workloadpolicies, workloadpolicyproposals]
    verbs: [get, list, watch]
---
# Switches the workloads of a namespace to monitor mode for a limited time, also under a cluster policy. The admission
# policy `pause` limits `patch` to the annotation that asks the controller for that. Not aggregated into any role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-on-call
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [workloadpolicies]
    verbs: [patch, pause]
---
# Promotes proposals and acknowledges violations. An acknowledgement is a policy annotation, so this role can also edit
# allow-lists: bind it only to users trusted with both. Not aggregated into `edit`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-operator
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [workloadpolicies, workloadpolicyproposals]
    verbs: [get, list, watch, patch, update]
  # Promotion requires permission to create policies.
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [workloadpolicies]
    verbs: [create]
---
# Creates, edits and deletes policies, and can therefore disable protection.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-policy-writer
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [workloadpolicies, workloadpolicyproposals]
    verbs: [create, delete, get, list, patch, update, watch]
---
# Reads cluster policies. Not aggregated into `view`: their exceptions and statuses name other namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-cluster-policy-viewer
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [clusterworkloadpolicies]
    verbs: [get, list, watch]
---
# Creates, edits and deletes cluster policies, and can therefore stop or unprotect every namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-cluster-policy-writer
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [runtimeenforcer.kubewarden.io]
    resources: [clusterworkloadpolicies]
    verbs: [create, delete, get, list, patch, update, watch]
{{- end }}
