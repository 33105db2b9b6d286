#!/usr/bin/env bats
# A rename that replaces a file keeps a slot of its session while it syncs the new file.
# run-bats: 10 s
load ../lib
load ../own-cluster

@test "more replacing renames than slots all finish, also if the masters are told to give one slot" {
    printf 'master: {session_slots: 1}\n' >slots.yaml
    CV_TEST_DEFAULTS=$PWD/slots.yaml up
    for n in $(seq 16); do c fs mkdir ":/$n"; done
    host m -s fuse.deadline_ms=15s
    python3 - "$CLUSTER/m" <<'END'
import concurrent.futures, os, pathlib, sys

def replace(directory):
    for turn in range(4):
        content = bytes([turn]) * 30000
        with open(directory / "new", "wb", buffering=0) as file:
            file.write(content)
            os.rename(directory / "new", directory / "f")
        assert (directory / "f").read_bytes() == content

list(concurrent.futures.ThreadPoolExecutor(16).map(replace, pathlib.Path(sys.argv[1]).glob("[0-9]*")))
END
    [ "$(cat "$CLUSTER"/m/[0-9]*/f | wc -c)" = 480000 ]
}
