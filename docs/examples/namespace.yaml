# The namespace of Runtime Enforcer. Where Pod Security is enforced, the agent's pods need this label.
apiVersion: v1
kind: Namespace
metadata:
  name: runtime-enforcer
  labels:
    pod-security.kubernetes.io/enforce: privileged
