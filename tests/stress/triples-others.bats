#!/usr/bin/env bats
# run-bats: 900 s, long, once
# Another client acts between two calls of one client, whose descriptors stay open. What the latter remembers is then outdated.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

# The calls that keep a descriptor open, and those by which others change the file.
calls=write_tiny,write_small,write_large,write_far,truncate_to_0,truncate_to_large,punch,map,append,library_read
calls+=,other_read,other_write,other_truncate,other_unlink,library_overwrite,gateway_put

@test "plain" { enumerate plain --length 3 --interrupted --calls "$calls"; }
@test "scratch" { enumerate scratch --length 3 --interrupted --calls "$calls"; }
@test "fs" { enumerate fs --length 3 --interrupted --calls "$calls"; }
@test "rw" { enumerate rw --length 3 --interrupted --calls "$calls"; }
