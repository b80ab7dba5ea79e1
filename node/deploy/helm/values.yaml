# Build it from the Containerfile, and name where you pushed it.
image: reckoner:0.1.0
# Raise it at any time. Before you lower it, drain and remove the nodes that go.
replicas: 3
# Of the new cluster; `reckoner cluster shards scale` changes it later.
shards: 8
# A Secret of your own with the key `secret`. Empty: the chart makes one, and keeps it when it is uninstalled.
existingSecret: ""
# Further names under which callers reach the nodes.
hosts: []
storage:
  size: 50Gi
  className: ""
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }
