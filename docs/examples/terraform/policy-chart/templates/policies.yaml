{{- range .Values.policies }}
---
{{ . }}
{{- end }}
