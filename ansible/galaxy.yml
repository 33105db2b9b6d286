---
namespace: curvine
name: cluster
version: 1.5.0
readme: README.md
description: Install, found, upgrade and change a cluster of Curvine, the distributed file cache
authors: [The Curvine authors]
license: [Apache-2.0]
tags: [storage, infrastructure, linux]
repository: file:///usr/src/curvine
