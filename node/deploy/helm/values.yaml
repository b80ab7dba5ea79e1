# Build it from the Containerfile, and name where you pushed it.
image: reckoner:0.2.0
# Raise it at any time. Before you lower it, drain and remove the nodes that go.
replicas: 3
# Of the new cluster; `reckoner cluster shards scale` changes it later.
shards: 8
# A Secret of your own with the key `secret`. Empty: the chart makes one, and keeps it when it is uninstalled.
existingSecret: ""
# Further names under which callers reach the nodes.
hosts: []
# The DNS domain of the Kubernetes cluster. The nodes' certificates name the service in it.
clusterDomain: cluster.local
# Settings of every node, as in docs/operate/settings.md. A change restarts the nodes one by one. For example:
#   payment_provider: https://payments.example.com
#   payment_provider_key_file: /secrets/provider/key
#   webhook_networks: [10.1.0.0/16]
settings: {}
# Names of Secrets with files that settings refer to. Each is mounted at /secrets/NAME.
extraSecrets: []
# Further environment variables of the nodes, as in a pod's `env`, such as RECKONER_LOG.
extraEnv: []
storage:
  size: 50Gi
  className: ""
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }
