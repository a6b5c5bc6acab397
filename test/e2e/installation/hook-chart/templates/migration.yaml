apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: '{{ .Release.Name }}-migration'
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: '-1'
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  mode: '{{ .Values.mode }}'
  rulesByContainer:
    migration:
      executables:
        allowed: [/usr/bin/ls]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ .Release.Name }}-migration'
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    metadata:
      labels:
        runtimeenforcer.kubewarden.io/policy: '{{ .Release.Name }}-migration'
    spec:
      restartPolicy: Never
      containers:
        - name: migration
          image: '{{ .Values.image }}'
          command: [/usr/bin/ls, /]
