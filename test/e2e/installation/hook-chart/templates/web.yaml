apiVersion: apps/v1
kind: Deployment
metadata:
  name: '{{ .Release.Name }}'
spec:
  selector:
    matchLabels:
      app: '{{ .Release.Name }}'
  template:
    metadata:
      labels:
        app: '{{ .Release.Name }}'
        runtimeenforcer.kubewarden.io/policy: '{{ .Release.Name }}'
    spec:
      containers:
        - name: web
          image: '{{ .Values.image }}'
          command: [/bin/sh, -c, 'while true; do /usr/bin/sleep 5; done']
---
apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: '{{ .Release.Name }}'
spec:
  mode: '{{ .Values.mode }}'
  rulesByContainer:
    web:
      executables:
        allowed: ['{{ .Values.shell }}', /usr/bin/sleep]
