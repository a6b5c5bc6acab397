# Hooks run before the release's other objects exist, so the Job's policy is a hook too, with a lower weight. Argo CD reads
# the same annotations.
# The policy stays after the Job has succeeded, so that you can read its violations until the next upgrade replaces it.
# Helm does not remove a hook with the release, so delete this policy after "helm uninstall".
# If Helm times out while the Job is still running, delete the Job before you run Helm again. The API server refuses to
# delete a policy while a running pod names it.
apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: '{{ .Release.Name }}-migration'
  labels:
    app.kubernetes.io/managed-by: '{{ .Release.Service }}'
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: '-1'
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  mode: '{{ .Values.migration.mode }}'
  defaultRules:
    executables:
      imageFiles: All
      drift: Deny
      readOnlyVolumes: Allow
      initFiles: Allow
      shells: Deny
      violationArguments: '{{ eq .Values.migration.mode "monitor" | ternary "Record" "Omit" }}'
      allowedShellCommands:
        - echo Migrating to 41
---
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ .Release.Name }}-migration'
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        runtimeenforcer.kubewarden.io/policy: '{{ .Release.Name }}-migration'
    spec:
      restartPolicy: Never
      containers:
        - name: migration
          image: '{{ .Values.image }}'
          command:
            [python3, -c, 'import subprocess; subprocess.run("echo Migrating to 41", shell=True, check=True)']
