apiVersion: v2
name: curvine
description: A distributed file cache, with its CSI driver
type: application
version: 0.8.0
appVersion: 0.8.0
# The journal is a sidecar container: it stops after its master.
kubeVersion: ">=1.29.0-0"
