# The values for production that suit every cluster. The page "Installation" (docs/operate/install.md)
# uses them, and lists the values that you must adapt to your cluster.
agent:
  # The default recognizes Node.js by its file name. This value also covers an application that is packaged
  # together with Node.js in one executable.
  denialError: EACCES
controller:
  # The webhooks keep answering while a node is drained.
  replicas: 2
  podDisruptionBudget: { maxUnavailable: 1 }
startupTaint:
  # If your node pools put the startup taint on new nodes, workloads wait for the agent of such a node.
  enabled: true
