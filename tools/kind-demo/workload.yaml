# The workload of `npm run demo:kind`.
apiVersion: v1
kind: Namespace
metadata:
  name: demo
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tools
  namespace: demo
spec:
  selector:
    matchLabels: { app: tools }
  template:
    metadata:
      labels: { app: tools }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: app
          image: busybox:stable
          command: [sleep, '86400']
