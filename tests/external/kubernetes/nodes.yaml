# For nodes.bats. With one replica, a node that goes too early takes data with it.
image: {repository: localhost/curvine, tag: "1"}
key: {access: tls}
tls: {secret: own, metrics: true}
config: {master: {replicas: 1}}
masters: {minReadySeconds: 2}
nodes: {nodeSelector: {pool: replaced}}
workers:
  minReadySeconds: 2
  rackLabel: topology.kubernetes.io/zone
  onRootDisk: {reserve_bytes: 1%} # the machine's disk may have less than a fifth free
  tiers: [{tier: SSD, path: /var/lib/curvine-kubernetes, size: 2GiB}]
