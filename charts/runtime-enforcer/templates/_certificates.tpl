{{/* The name of a certificate Secret. Arguments: a list of the context and one of agent, controller, webhook, debugger,
collector. */}}
{{- define "runtime-enforcer.certificateSecret" -}}
{{- $context := index . 0 -}}
{{- $part := index . 1 -}}
{{- $certificates := $context.Values.certificates -}}
{{- if eq $certificates.mode "secret" -}}
{{- required (printf "certificates.secret.%s is required, because certificates.mode is secret. Set it to the name of a Secret with the keys tls.crt, tls.key and ca.crt, or choose another certificates.mode." $part) (get $certificates.secret $part) }}
{{- else -}}
{{- printf "%s-%s-tls" (include "runtime-enforcer.fullname" $context) (eq $part "collector" | ternary "otel-collector" $part) }}
{{- end }}
{{- end }}

{{/* The volume source of a component's certificate. Arguments: a dict of context, part, dnsNames, group (owner of the
files, for non-root programs) and needed (true if the pod must wait for the certificate). */}}
{{- define "runtime-enforcer.certificateVolume" -}}
{{- $fullname := include "runtime-enforcer.fullname" .context -}}
{{- if eq .context.Values.certificates.mode "cert-manager-csi" -}}
csi:
  driver: csi.cert-manager.io
  readOnly: true
  volumeAttributes:
    csi.cert-manager.io/issuer-name: {{ $fullname }}-ca
    csi.cert-manager.io/issuer-kind: Issuer
    csi.cert-manager.io/dns-names: {{ join "," .dnsNames }}
    csi.cert-manager.io/duration: 720h
    csi.cert-manager.io/key-usages: digital signature,key encipherment,client auth,server auth
    {{- with .group }}
    csi.cert-manager.io/fs-group: {{ int64 . | quote }}
    {{- end }}
{{- else -}}
secret:
  secretName: {{ include "runtime-enforcer.certificateSecret" (list .context .part) }}
  defaultMode: 288 # 0440, which YAML 1.2 would not read as an octal number
  {{- if .needed }}
  items:
    - key: tls.crt
      path: tls.crt
    - key: tls.key
      path: tls.key
    - key: ca.crt
      path: ca.crt
  {{- else }}
  optional: true
  {{- end }}
{{- end }}
{{- end }}

{{/* DNS names of the collector's service, as a YAML list. */}}
{{- define "runtime-enforcer.collectorDnsNames" -}}
{{- $service := include "runtime-enforcer.collectorService" . -}}
- {{ $service }}
- {{ $service }}.{{ .Release.Namespace }}
- {{ $service }}.{{ .Release.Namespace }}.svc
- {{ $service }}.{{ .Release.Namespace }}.svc.{{ .Values.kubernetesClusterDomain }}
{{- end }}

{{/* The Secret and key of the CA that verifies the controller's metrics endpoint. */}}
{{- define "runtime-enforcer.authoritySecret" -}}
{{- if eq .Values.certificates.mode "cert-manager-csi" -}}
{{ include "runtime-enforcer.fullname" . }}-ca
{{- else -}}
{{ include "runtime-enforcer.certificateSecret" (list . "webhook") }}
{{- end }}
{{- end }}

{{/* DNS names of the webhook service, as a YAML list. */}}
{{- define "runtime-enforcer.webhookDnsNames" -}}
- {{ include "runtime-enforcer.webhookService" . }}.{{ .Release.Namespace }}.svc
- {{ include "runtime-enforcer.webhookService" . }}.{{ .Release.Namespace }}.svc.{{ .Values.kubernetesClusterDomain }}
{{- end }}
