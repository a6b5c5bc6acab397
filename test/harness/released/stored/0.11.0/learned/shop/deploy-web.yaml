apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicyProposal
metadata:
  name: deploy-web
  namespace: shop
  ownerReferences:
    - kind: Deployment
      name: web
spec:
  rulesByContainer:
    main:
      executables:
        allowed:
          - "/usr/bin/café"
          - /usr/bin/shop
status:
  observations:
    - containerName: main
      executablePath: /usr/bin/shop
      count: 1
      firstSeen: "1970-01-01T00:00:01.000Z"
      lastSeen: "1970-01-01T00:00:01.000Z"
      origins:
        - exec
      pods:
        - web-5d59d67564-x2k8p
      nodes:
        - node-1
      images:
        - "shop/web:1"
      callers:
        - caller: /entrypoint.sh
          outside: true
    - containerName: main
      executablePath: "/usr/bin/café"
      count: 1
      firstSeen: "1970-01-01T00:00:01.000Z"
      lastSeen: "1970-01-01T00:00:01.000Z"
      origins:
        - exec
      pods:
        - web-5d59d67564-x2k8p
      nodes:
        - node-1
      images:
        - "shop/web:1"
      callers:
        - caller: /entrypoint.sh
          outside: true
  conditions: []
  mergedFrom: []
