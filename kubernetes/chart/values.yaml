image:
  repository: curvine
  # Default: the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
  # Pods run only on Linux nodes with these processors. If nodes differ, build the image for both, or name only its own.
  architectures: [amd64, arm64]

clusterDomain: cluster.local

# Keeps all pods in this zone, such as eu-west-1a, since clouds bill the traffic between zones. Choose it when you install.
zone: ""

# On each node, the release has a directory below this one for its sockets and its mount.
hostDir: /var/lib/curvine-kubernetes

key:
  # A Secret with the item cluster.key. Default: the chart makes one.
  existingSecret: ""
  # closed, or tls, which also encrypts file content. An upgrade can turn TLS on; only "cv auth close --no-tls" turns it off.
  access: closed

# Your own certificate for the daemons. TLS also works without one.
tls:
  # A Secret with tls.crt, tls.key and ca.crt, for *.curvine-master.NAMESPACE.svc.cluster.local and *.NAMESPACE.pod.cluster.local.
  secret: ""
  # All pods check it. In a cluster that runs, roll the Secret out with false first.
  verify: true
  # Metrics and probes use HTTPS.
  metrics: false

# A ResourceQuota that lets the namespace use the system's priority classes, as GKE demands.
priorityQuota: true

# HOST:PORT of each master of a cluster that runs elsewhere. The chart then runs no masters, and needs key.existingSecret.
externalMasters: []

# verbs or efa: large transfers go by RDMA. Workers and mounts then use the host's network, and the workers' containers are privileged.
rdma: ""

# Sections of curvine.yaml ("cv config sample"). The chart sets addresses, ports and directories.
config:
  # Programs outwait the restart of a pod.
  master:
    worker_down_ms: 1m
  fuse:
    deadline_ms: 2m
    absence_ms: 10m

# What masters and workers need to reach stores with an identity of their own, or with a ca_file.
stores:
  serviceAccountAnnotations: {}
  podLabels: {}
  # aws, google or azure: they may ask that cloud's metadata service for the identity of their node, or on GKE of their pod.
  metadataService: ""
  # As in a container and a pod.
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []

masters:
  count: 3
  # Of the claim of each master and its journal. Default: the default class. It cannot be Curvine's own.
  storageClass: ""
  size: 20Gi
  # The pause between two masters in an upgrade: as long as the cluster's DNS caches an address.
  minReadySeconds: 30
  # When most masters have lost their volumes: see "Lost masters" in docs/operating/kubernetes.md.
  recover:
    # 2 the first time, and higher each later time. A number that the cluster has reached does nothing.
    incarnation: 0
    # The pod that has survived, or the URI of a backup.
    from: ""
    # A Secret whose item "params" is a file for "cv restore --param-file".
    secret: ""
  # With a memory limit, the namespace takes half of it.
  resources: {requests: {cpu: 100m, memory: 512Mi}}
  journalResources: {requests: {cpu: 100m, memory: 256Mi}}
  priorityClassName: system-cluster-critical
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  # Default: on different nodes where that is possible.
  affinity: {}

workers:
  enabled: true
  # Directories of each node; the release makes its own below each. Without a size, a tier fills its file system.
  # To take one away, set "leaving: true" until it is gone from "cv fs df --volumes".
  # Add its replacement in an earlier upgrade.
  tiers:
    - {tier: SSD, path: /var/lib/curvine-kubernetes, size: 20GiB}
  # For the worker, if a tier lies below /var and "config" does not set it. A kubelet evicts pods below 15 % of free space.
  onRootDisk:
    reserve_bytes: 20%
  # A drain waits until the node's written data is elsewhere. Autoscalers do not remove such nodes by themselves.
  holdNodes: true
  # For spot nodes and instance storage: a worker that has gone with only cached data is forgotten without an alarm.
  temporary: false
  # A label of the nodes, such as topology.kubernetes.io/zone. Replicas then go to nodes that differ in it.
  rackLabel: ""
  # Needed if hosts outside of Kubernetes use these workers, as with externalMasters.
  hostNetwork: false
  priorityClassName: system-node-critical
  podAnnotations: {}
  minReadySeconds: 10
  resources: {requests: {cpu: 100m, memory: 512Mi}}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# The three pods on each node whose pods use volumes: supervisor, mount and driver.
nodes:
  kubeletDir: /var/lib/kubelet
  # Of the mount's daemon. With a memory limit, set config.fuse.memory_bytes.
  resources: {requests: {cpu: 100m, memory: 256Mi}}
  # Default: an upgrade leaves the supervisors' image as it is, because their end would end the mounts.
  supervisorImage: ""
  podAnnotations: {}
  priorityClassName: system-node-critical
  nodeSelector: {}
  tolerations:
    - operator: Exists
  affinity: {}

driver:
  # A second release needs another name, also for its storageClass.
  name: curvine

# It makes, expands and deletes volumes. Helm's hooks run where it does.
controller:
  resources: {requests: {cpu: 10m, memory: 64Mi}}
  priorityClassName: system-cluster-critical
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

storageClass:
  create: true
  name: curvine
  reclaimPolicy: Delete
  parameters: {}

gateway:
  enabled: false
  replicas: 2
  serviceType: ClusterIP
  # A Secret with tls.crt and tls.key: the gateways then speak HTTPS.
  tlsSecret: ""
  priorityClassName: ""
  podAnnotations: {}
  resources: {requests: {cpu: 100m, memory: 256Mi}}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# Needs Fluid.
fluid:
  enabled: false
  profile: curvine-profile
