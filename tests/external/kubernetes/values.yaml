# The lab has one small node, and its DNS caches nothing.
image: {tag: "1"}
masters: {minReadySeconds: 2}
workers:
  minReadySeconds: 2
  onRootDisk: {reserve_bytes: 1%} # the machine's disk may have less than a fifth free
  tiers:
    - {tier: SSD, path: /var/lib/curvine-kubernetes, size: 2GiB}
    - {tier: MEM, path: /dev/shm, size: 128MiB}
gateway: {enabled: true, replicas: 1}
