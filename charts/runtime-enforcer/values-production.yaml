# The values for production that suit every cluster. The guide "Run in production" (docs/guides/production.md)
# uses them, and lists the values that you must adapt to your cluster.
agent:
  # The default error, EPERM, can end a Node.js server.
  denialError: EACCES
controller:
  # The webhooks keep answering while a node is drained.
  replicas: 2
  podDisruptionBudget: { maxUnavailable: 1 }
startupTaint:
  # If your node pools put the startup taint on new nodes, workloads wait for the agent of such a node.
  enabled: true
