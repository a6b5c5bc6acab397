# Hooks run before the release's other objects exist, so the Job's policy is a hook too, with a lower weight.
# Helm deletes this policy when all hooks have succeeded, and the violations in its status with it. Look for the Job's
# violations in the namespace's Events instead.
# If Helm times out while the Job is still running, delete the Job before you run Helm again. Helm recreates this policy
# on each run, and the API server refuses to delete a policy while a running pod names it.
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
