apiVersion: v2
name: runtime-enforcer
description: Decides, in the Linux kernel, which executables each Kubernetes container may start
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: '>=1.31.0-0'
keywords:
  - security
  - ebpf
  - runtime
  - allow-list
