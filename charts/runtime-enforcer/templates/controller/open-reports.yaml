{{- if (.Values.openReports).enabled }}
{{- $name := printf "%s-open-reports" (include "runtime-enforcer.fullname" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
rules:
  - apiGroups: [openreports.io]
    resources: [reports]
    verbs: [create, delete, list, patch, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "runtime-enforcer.controllerName" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
