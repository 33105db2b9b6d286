#!/usr/bin/env bats
# The tables of tests/s3/small-clouds, in a network that has only a loopback.
# run-bats: 8 s

load ../lib

table() {
    unshare --map-root-user --net --mount true || skip "needs a network namespace"
    unshare --map-root-user --net --mount "$CV_ROOT/tests/s3/small-clouds" "$CV_TOOLS/cv-ufs" "$1"
}

@test "each source of identity retries a transient fault, and only a refusal gives EACCES" { table identities; }
@test "keys in use are renewed before they expire, also without a further request" { table renewal; }
@test "a denial keeps the action that the cloud names, and has our guess only without one" { table denials; }
@test "the token service is that of the host's region, if the bucket is in its partition" { table regions; }
@test "connections spread over the addresses of a store" { table addresses; }
