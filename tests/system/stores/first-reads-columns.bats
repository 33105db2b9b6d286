#!/usr/bin/env bats
# The ranges that a scan of some columns fetches through a mount.
# run-bats: 3 s
load ../lib
load ../s3
load ../distant

read_ranges() { # FIRST_KIB:KIB...
    python3 - "$@" <<'END'
import mmap, os, sys
fd = os.open("m/set/d000/f0000", os.O_DIRECT)
for first, n in (map(int, word.split(":")) for word in sys.argv[1:]):
    assert os.preadv(fd, [mmap.mmap(-1, n << 10)], first << 10) == n << 10
END
}

largest_body() {
    tail -n +$(($(<counted) + 1)) far.log | awk '$1 == "bytes" && $2 > most { most = $2 } END { print most + 0 }'
}

@test "a read that skips ahead into two chunks gets a connection for each, and costs no further request" {
    far_start
    objects set 1 1 $((32 << 20))
    mounted
    count_anew
    read_ranges 10240:768 11008:128 11136:96 12200:360
    until_ok 20 has_fetched -ge 4 # the open's chunk, and chunks 10 to 12
    cv local down --dir c 3>&-
    [ "$(largest_body)" -eq $((1 << 20)) ]
    at_most 4 GET
}
