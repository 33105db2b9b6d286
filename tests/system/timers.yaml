# The timers of the clusters in tests/system, unless a test sets its own (tests/support/run-bats). They shorten what tests wait for: a worker's
# next report, and the leases that a new leader lets run out. Timers that declare somebody dead stay long: a busy machine would trip them.
master:
  worker_heartbeat_ms: 250ms
  lease_ms: 1500ms
# RocksDB allocates this much for its log at each start. In memory, the default takes longer than the rest of the start.
journal:
  memtable_bytes: 8MiB
