#!/usr/bin/env bats
# Programs that list a directory and then look at each of its names need few requests to the master.
# run-bats: 15 s, long
load ../lib
load ../mounted

requests() {
    local op sum=0
    for op in lookup getattr getxattr listxattr readdir; do
        sum=$((sum + $(master_metric "curvine_master_op_seconds_count{op=\"$op\"}")))
    done
    echo $sum
}

# What the kernel was told of names a second ago it asks again.
older() {
    local since=$EPOCHREALTIME
    until_ok 5 eval '[ $((${EPOCHREALTIME/./} - ${since/./})) -gt 1100000 ]'
}

@test "sizes and attributes of a large directory" {
    seq -f 'f%05.0f' 3000 | xargs touch
    echo text >f01999
    older
    before=$(requests)
    [ "$(find . -name 'f*' -size 0 | wc -l)" = 2999 ]
    [ "$(find . -name 'f*' -size 1)" = ./f01999 ]
    older
    [ "$(ls -l | wc -l)" = 3001 ]
    older
    [ "$(python3 -c 'import os; print([n for n in sorted(os.listdir()) if os.stat(n).st_size])')" = "['f01999']" ]
    # One by one it would be 3,000 look-ups for each of the four, and as many attributes for ls.
    [ $(($(requests) - before)) -lt 1500 ]
}

@test "what changes here meanwhile is shown" {
    seq -f 'f%05.0f' 1000 | xargs touch
    older
    ls -f >/dev/null
    older
    run -0 python3 -c '
import os
names = sorted(os.listdir())
for i, name in enumerate(names[:-10]):
    os.stat(name)
    a, b, c = names[i + 1], names[i + 5], names[i + 9]
    if i % 10 == 0:
        with open(a, "w") as f:
            f.write("x" * (i + 1))
        os.unlink(b)
        os.rename(c, c + "-moved")
        assert os.stat(a).st_size == i + 1
        assert not os.path.exists(b) and not os.path.exists(c) and os.path.exists(c + "-moved")
        open(b, "w").close()
        open(c, "w").close()
    elif i % 10 == 1:
        assert os.stat(name).st_size == i, name
'
}

@test "pages that are fetched ahead give each name once, also after a seek, and nobody has to read to the end" {
    seq -f 'f%05.0f' 7000 | tee "$BATS_TEST_TMPDIR/names" | xargs touch
    ls -U | diff - "$BATS_TEST_TMPDIR/names"
    perl -e 'opendir(my $d, ".") or die;
        scalar readdir $d for 1 .. 2502;
        my $at = telldir $d;
        scalar readdir $d for 1 .. 2000;
        seekdir $d, $at;
        print "$_\n" for readdir $d' | diff - <(tail -n +2501 "$BATS_TEST_TMPDIR/names")
    perl -e 'for my $n (1 .. 20) { opendir(my $d, ".") or die; readdir $d or die for 1 .. 300 * $n }'
}
