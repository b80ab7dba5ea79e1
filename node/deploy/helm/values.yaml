# The container image. Build it from the Containerfile, push it to your registry, and enter its name here.
image: reckoner:0.4.0
# The number of nodes. You can increase it at any time. Before you decrease it, drain and remove the surplus nodes.
replicas: 3
# The number of shards when the cluster is created. To change it later, run `reckoner cluster shards scale`.
shards: 8
# The pod field that holds the node's zone. Kubernetes 1.35 and later copy this label from the machine to the pod. A pod
# without the field starts without a zone. For older versions, see docs/operate/cluster.md. If empty, no zone is passed.
zoneField: metadata.labels['topology.kubernetes.io/zone']
# Whether a pod stays pending if it cannot be spread evenly over the zones. Every machine then needs a zone label.
requireZoneSpread: false
# An existing Secret with the cluster secret in the key `secret`. If empty, the chart creates one and keeps it on uninstall.
existingSecret: ""
# Additional host names that clients use to reach the nodes.
hosts: []
# The DNS domain of the Kubernetes cluster. The nodes' certificates include the Service's full name in this domain.
clusterDomain: cluster.local
# Settings for all nodes; see docs/operate/settings.md. Changing a setting restarts the nodes one at a time. For example:
#   payment_provider: https://payments.example.com
#   payment_provider_key_file: /secrets/provider/key
#   webhook_networks: [10.1.0.0/16]
settings: {}
# Names of Secrets that contain files used in `settings`. Each Secret is mounted at /secrets/NAME.
extraSecrets: []
# Additional environment variables for the nodes, such as RECKONER_LOG. Use the format of a pod's `env`.
extraEnv: []
podMonitor:
  # A Secret with an auditor's token in the key `token`, and the CA certificate in `ca.pem`. If set, the chart creates a
  # PodMonitor for the Prometheus Operator. See docs/operate/cluster.md.
  secret: ""
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}
storage:
  size: 50Gi
  className: ""
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }
