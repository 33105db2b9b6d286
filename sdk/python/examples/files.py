# SPDX-License-Identifier: Apache-2.0
"""Publish a file whole, read it into a buffer, and list it through fsspec. Needs a cluster: cv local up."""
import fsspec

import curvine

fs = fsspec.filesystem("cv")
if not fs.exists("/example"):
    fs.mkdir("/example")

with curvine.open("/example/weights.bin", "wb", publish=True) as file:
    file.write(bytes(range(256)) * 4096)

weights = bytearray(1 << 20)
with curvine.open("/example/weights.bin", "rb", buffering=0) as file:
    print("read", file.readinto(weights), "bytes")

print(fs.glob("cv://example/*.bin"))
print("hit ratio", curvine.counters().hit_ratio)
