#!/usr/bin/env bats
# HDF5 locks a file with flock, does not wait for the lock, and leaves it to close() to unlock.
# run-bats: 15 s, long
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load engines

@test "two mounts take turns with an HDF5 file" {
    up
    mkdir a b
    c mount :/ a
    c mount :/ b
    engine_python - <<'END'
import h5py
for turn in range(1000):
    with h5py.File("ab"[turn % 2] + "/state.h5", "a", locking=True) as file:
        assert file.attrs.get("turns", 0) == turn
        file.attrs["turns"] = turn + 1
END
}
