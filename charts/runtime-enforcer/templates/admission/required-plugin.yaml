{{- if .Values.admission.requireNriPlugin }}
{{- $version := include "runtime-enforcer.requiredMutatingPolicyVersion" (list . "admission.requireNriPlugin") }}
{{- $annotation := "required-plugins.noderesource.dev" }}
{{- $agent := "runtime-enforcer-agent" }}
{{- $comment := `#[^\r\n]*` }}
{{- $blank := printf `(?:\s|%s)*` $comment }}
{{- $item := `(?:"[^"\\]*"|'[^']*'|[\w./-]+)` }}
{{- $quotedAgent := printf `(?:"%s"|'%s')` $agent $agent }}
{{- $exempt := prepend (.Values.admission.exemptNamespaces | default list) "kube-system" }}
{{- range $suffix, $hasParams := dict "" false "-namespace" true }}
---
# Makes the runtime's NRI validator refuse the containers of pods under a policy while no agent is connected. Other
# required plugins are preserved. The first policy reads the pod alone. The second one reads the WorkloadPolicies of
# the pod's namespace, and so needs no controller.
apiVersion: {{ $version }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ include "runtime-enforcer.fullname" $ }}-required-plugin{{ $suffix }}
  {{- include "runtime-enforcer.metadata" (list $ "") | nindent 2 }}
spec:
  failurePolicy: Ignore
  # Auto-binding may add the label after the first invocation, and a webhook the name of the managed policy.
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
      - apiGroups: ['']
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
  {{- if $hasParams }}
  paramKind:
    apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
    kind: WorkloadPolicy
  matchConditions:
    - name: applies-without-label
      expression: params.spec.?binding.?allPods.orValue(false) || params.spec.?binding.?namespaceDefault.orValue(false)
  {{- end }}
  variables:
    # A node or its agent may need these pods to start, so they wait for the agent only if they name a policy.
    - name: essential
      expression: >-
        request.namespace in {{ toJson $exempt }} || object.spec.?hostNetwork.orValue(false)
        || object.metadata.?annotations[?'kubernetes.io/config.mirror'].hasValue()
        || (request.namespace == '{{ $.Release.Namespace }}'
        && object.metadata.?labels[?'app.kubernetes.io/part-of'].orValue('') == 'runtime-enforcer')
    {{- if $hasParams }}
    - name: bound
      expression: >-
        !variables.essential && (has(params.spec.defaultRules) || params.spec.?unlistedContainers.orValue('') == 'deny'
        || object.spec.containers.exists(c, params.spec.?rulesByContainer[?c.name].hasValue())
        || object.spec.?initContainers.orValue([]).exists(c, params.spec.?rulesByContainer[?c.name].hasValue()))
    {{- else }}
    # An object selector or match condition would not work: a policy that does not match is not reinvoked after another
    # policy adds the label. The annotation covers the first pods of a namespace, whose managed policy is not cached yet.
    - name: bound
      expression: >-
        object.metadata.?labels[?'runtimeenforcer.kubewarden.io/policy'].orValue('') != ''
        || (object.metadata.?annotations[?'runtimeenforcer.kubewarden.io/managed-policy'].hasValue() && !variables.essential)
    {{- end }}
    # The runtime reads one annotation for each container: KEY/container.NAME, else KEY/pod, else KEY. So each one that
    # exists must list the agent. The value is a YAML list; `start` is the text before the list.
    - name: annotated
      expression: >-
        !variables.bound || !has(object.metadata.annotations) ? []
        : object.metadata.annotations.filter(key, key == '{{ $annotation }}' || key.startsWith('{{ $annotation }}/'))
        .map(key, {'key': string(key), 'value': string(object.metadata.annotations[key]),
        'start': string(object.metadata.annotations[key]).find(r"""^{{ $blank }}(?:---(?:\s{{ $blank }}|$))?""")})
    - name: lists
      expression: >-
        variables.annotated.map(each, {'key': each.key, 'start': each.start,
        'list': each.value.substring(size(each.start))})
    # Skip lists that already contain the agent. An unrecognized form gets a harmless duplicate.
    - name: incomplete
      expression: >-
        variables.lists.filter(each,
        !each.list.matches(r"""^\[(?:\s*{{ $item }}\s*,)*\s*(?:{{ $quotedAgent }}|{{ $agent }})\s*[,\]]""")
        && !each.list.matches(r"""^(?:- +{{ $item }} *(?: {{ $comment }})?\r?\n)*- +(?:{{ $quotedAgent }}|{{ $agent }} *(?: {{ $comment }})?(?:\r?\n-|\s*$))"""))
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          !variables.bound || variables.annotated.exists(each, each.key in ['{{ $annotation }}', '{{ $annotation }}/pod']) ? []
          : has(object.metadata.annotations)
          ? [JSONPatch{op: 'add', path: '/metadata/annotations/{{ $annotation }}', value: '["{{ $agent }}"]'}]
          : [JSONPatch{op: 'add', path: '/metadata/annotations', value: {'{{ $annotation }}': '["{{ $agent }}"]'}}]
    # Prepend the agent. A value that is not a list is left unchanged, and the runtime rejects it.
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          variables.incomplete
          .filter(each, each.list.matches(r"""^(?:\[|-(?:\s|$)|(?:~|null)?{{ $blank }}$)"""))
          .map(each, JSONPatch{op: 'add', path: '/metadata/annotations/' + jsonpatch.escapeKey(each.key), value:
          each.list.startsWith('[') ? each.start + '["{{ $agent }}"'
          + (each.list.matches(r'^\[\s*\]') ? '' : ', ') + each.list.substring(1)
          : each.list.startsWith('-') ? each.start + '- "{{ $agent }}"\n' + each.start.find('[ ]*$') + each.list
          : '["{{ $agent }}"]'})
{{- /* The second policy costs the API server time for each WorkloadPolicy of the namespace, so it skips the pods that
name a policy, which the first one covers. A label selector has no "or", so an empty label needs a binding of its own. */}}
{{- $bindings := dict "" dict }}
{{- if $hasParams }}
{{- $bindings = dict "" (dict "operator" "DoesNotExist") "-empty-label" (dict "operator" "In" "values" (list "")) }}
{{- end }}
{{- range $bindingSuffix, $requirement := $bindings }}
---
apiVersion: {{ $version }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ include "runtime-enforcer.fullname" $ }}-required-plugin{{ $suffix }}{{ $bindingSuffix }}
  {{- include "runtime-enforcer.metadata" (list $ "") | nindent 2 }}
spec:
  policyName: {{ include "runtime-enforcer.fullname" $ }}-required-plugin{{ $suffix }}
  {{- if $hasParams }}
  matchResources:
    objectSelector:
      matchExpressions:
        - {{ merge (dict "key" "runtimeenforcer.kubewarden.io/policy") $requirement | toJson }}
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
