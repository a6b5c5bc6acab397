{{/* Not empty if the cluster serves an API. The value `apiVersions` replaces what Helm knows.
Arguments: (list context "GROUP/VERSION[/KIND]"). */}}
{{- define "runtime-enforcer.serves" -}}
{{- $context := index . 0 -}}
{{- $api := index . 1 -}}
{{- if kindIs "slice" $context.Values.apiVersions }}
{{- range $context.Values.apiVersions }}{{ if has $api (list . (dir .)) }}true{{ end }}{{ end }}
{{- else if $context.Capabilities.APIVersions.Has $api }}true{{ end }}
{{- end }}

{{/* Not empty if the APIs come from a cluster's discovery. Helm's built-in list has no kinds. */}}
{{- define "runtime-enforcer.isDiscovered" -}}
{{- if and (not (kindIs "slice" .Values.apiVersions)) (.Capabilities.APIVersions.Has "apps/v1/DaemonSet") }}true{{ end }}
{{- end }}

{{/* Not empty on OpenShift. */}}
{{- define "runtime-enforcer.isOpenShift" -}}
{{- $enabled := (.Values.openshift).enabled -}}
{{- if not (kindIs "bool" $enabled) }}{{ include "runtime-enforcer.serves" (list . "security.openshift.io/v1") }}
{{- else if $enabled }}true{{ end }}
{{- end }}

{{/* The served API version of MutatingAdmissionPolicies, or empty. If no APIs are known, the Kubernetes version decides. */}}
{{- define "runtime-enforcer.mutatingPolicyVersion" -}}
{{- $group := "admissionregistration.k8s.io" -}}
{{- $isKnown := or (kindIs "slice" .Values.apiVersions) (include "runtime-enforcer.isDiscovered" .) -}}
{{- if include "runtime-enforcer.serves" (list . (printf "%s/v1/MutatingAdmissionPolicy" $group)) -}}
{{ $group }}/v1
{{- else if include "runtime-enforcer.serves" (list . (printf "%s/v1beta1/MutatingAdmissionPolicy" $group)) -}}
{{ $group }}/v1beta1
{{- else if and (not $isKnown) (semverCompare ">=1.36.0-0" .Capabilities.KubeVersion.Version) -}}
{{ $group }}/v1
{{- end }}
{{- end }}

{{/* Why there is no such version, and the remedy. */}}
{{- define "runtime-enforcer.noMutatingPolicies" -}}
{{- if include "runtime-enforcer.isDiscovered" . -}}
Kubernetes {{ .Capabilities.KubeVersion.Version }} does not serve MutatingAdmissionPolicies, which this feature needs. Upgrade to Kubernetes 1.36. On 1.34 or 1.35, you can instead enable the feature gate MutatingAdmissionPolicy and the API admissionregistration.k8s.io/v1beta1
{{- else -}}
the chart is rendered without MutatingAdmissionPolicies, which this feature needs. If your cluster serves them, add admissionregistration.k8s.io/v1/MutatingAdmissionPolicy (or v1beta1) to the value apiVersions
{{- end }}
{{- end }}

{{/* The version, or a failure. Arguments: (list context nameOfTheRequiringValue). */}}
{{- define "runtime-enforcer.requiredMutatingPolicyVersion" -}}
{{- $context := index . 0 -}}
{{- $message := printf "%s: %s" (index . 1) (include "runtime-enforcer.noMutatingPolicies" $context) -}}
{{- required $message (include "runtime-enforcer.mutatingPolicyVersion" $context) }}
{{- end }}

{{/* Non-empty if the agent's pod mounts the BPF file system. Takes the agent's values. */}}
{{- define "runtime-enforcer.mountsBpfFs" -}}
{{- if ne (toString .mountBpfFs) "auto" }}{{ if .mountBpfFs }}true{{ end }}
{{- /* kind always creates this namespace. Without it, the nodes of a large cluster need not be listed. */}}
{{- else if lookup "v1" "Namespace" "" "local-path-storage" }}
{{- range (lookup "v1" "Node" "" "").items }}
{{- if hasPrefix "kind://" ((.spec).providerID | default "") }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}
