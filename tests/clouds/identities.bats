#!/usr/bin/env bats
# Each source of identity with each outcome, beside the vendor's SDK, in a network that has only a loopback.
# run-bats: 120 s

load ../system/lib
load clouds

@test "we read an object wherever the vendor's SDK does, without settings" {
    unshare --map-root-user --net --mount true || skip "needs a network namespace"
    unshare --map-root-user --net --mount "$CV_ROOT/tests/s3/small-clouds" "$CV_TOOLS/cv-ufs" sdks "$CLOUDS/sdks/bin/python"
}
