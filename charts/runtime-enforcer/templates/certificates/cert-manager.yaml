{{- if eq .Values.certificates.mode "cert-manager-csi" }}
{{- $fullname := include "runtime-enforcer.fullname" . }}
{{- /* `lookup` finds nothing unless Helm is connected to the cluster. */}}
{{- if and (not (.Capabilities.APIVersions.Has "cert-manager.io/v1")) (lookup "v1" "Namespace" "" "kube-system") }}
{{- fail "certificates.mode: cert-manager-csi needs cert-manager and its CSI driver, but this cluster does not serve cert-manager.io/v1. Install both first, or set certificates.mode=generated to let the controller issue the certificates." }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $fullname }}-selfsigned-issuer
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}-ca
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $fullname }}-ca
  secretName: {{ $fullname }}-ca
  duration: 8736h
  # Equal to the lifetime of a pod's certificate, so that none outlives its copy of the CA.
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    # cert-manager does not reissue certificates when it renews the CA, so the key must not change.
    rotationPolicy: Never
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: {{ $fullname }}-selfsigned-issuer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $fullname }}-ca
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "") | nindent 2 }}
spec:
  ca:
    secretName: {{ $fullname }}-ca
---
# Find the taints that keep the CSI driver off the node of a waiting agent.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $fullname }}-csi-driver-check
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
rules:
  - apiGroups: ['']
    resources: [nodes]
    verbs: [get]
  - apiGroups: [storage.k8s.io]
    resources: [csinodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $fullname }}-csi-driver-check
  {{- include "runtime-enforcer.metadata" (list . "controller") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $fullname }}-csi-driver-check
subjects:
  - kind: ServiceAccount
    name: {{ include "runtime-enforcer.controllerName" . }}
    namespace: {{ .Release.Namespace }}
{{- end }}
