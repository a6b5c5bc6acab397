apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: '{{ .Release.Name }}-report'
  labels:
    app.kubernetes.io/managed-by: '{{ .Release.Service }}'
spec:
  mode: '{{ .Values.mode }}'
  defaultRules:
    executables:
      imageFiles: All
      drift: Deny
      readOnlyVolumes: Allow
      initFiles: Allow
      shells: Deny
      violationArguments: '{{ eq .Values.mode "monitor" | ternary "Record" "Omit" }}'
      allowedShellCommands:
        - echo Daily report
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: '{{ .Release.Name }}-report'
spec:
  schedule: 0 3 * * *
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels:
            runtimeenforcer.kubewarden.io/policy: '{{ .Release.Name }}-report'
        spec:
          restartPolicy: Never
          containers:
            - name: report
              image: '{{ .Values.image }}'
              command:
                [
                  python3,
                  -c,
                  'import subprocess; subprocess.run("echo Daily report", shell=True, check=True)',
                ]
