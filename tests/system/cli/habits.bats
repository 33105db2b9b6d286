#!/usr/bin/env bats
# What people type because ls, df, find, mount and systemctl have it: it works, or the answer names the command that does it.
# run-bats: 15 s

load ../lib

setup_file() {
    cluster_new
    export CLUSTER
    PATH=${CV_BIN:-$CV_ROOT/build/bin}:$PATH
    cluster_start
    seq 20 > "$CLUSTER/lines"
    cv --dir "$CLUSTER" fs mkdir -p :/a/deep :/b
    cv --dir "$CLUSTER" fs put "$CLUSTER/lines" :/a/lines.txt
    cv --dir "$CLUSTER" fs put "$CLUSTER/lines" :/a/deep/more.txt
    cv --dir "$CLUSTER" fs put "$CLUSTER/lines" :/b/lines.txt
}

teardown_file() {
    cluster_remove
}

# Counters, and the units of times, may move between the two commands.
print_alike() {
    # shellcheck disable=SC2086
    c $1 >short && c $2 >whole && [ -s whole ] && diff <(tr -d 0-9 <short) <(tr -d 0-9 <whole)
}

@test "cv ls, cv df, cv status and others are short for the whole command" {
    while IFS='=' read -r short whole; do
        until_ok 20 print_alike "$short" "$whole"
    done <<'PAIRS'
ls=fs ls
df=fs df
df -h=fs df
status=cluster status
du=fs du
cat :/b/lines.txt=fs cat :/b/lines.txt
node ls=node list
PAIRS
    run -0 c ls -1
    [ "$output" = $'a\nb' ]
    c mkdir :/c
    c rm -rf :/c
}

@test "every habit in the table leads to a command" {
    sed -n 's/^SAME("\([^"]*\)", "\([^"]*\)")/\1=\2/p' "$CV_ROOT/cli/habits.def" > same
    [ -s same ]
    while IFS='=' read -r typed command; do
        # shellcheck disable=SC2086
        run -0 cv help $typed
        has "Usage: cv $command"
    done < same
    sed -n 's/^COMMAND("\([^"]*\)", .*/\1/p' "$CV_ROOT/cli/habits.def" > answered
    while read -r typed; do
        # shellcheck disable=SC2086
        run -2 cv $typed
        has "unknown command '$typed'"
        has "  try: "
    done < answered
    while IFS='=' read -r command option; do
        # shellcheck disable=SC2086
        run -2 cv $command $option
        has "unknown option $option; "
    done < <(sed -n 's/^OPTION("\([^"]*\)", "\([^"]*\)", .*/\1=\2/p' "$CV_ROOT/cli/habits.def")
}

@test "ls: -l, -a and -h change nothing, several paths are listed, what is missing is named beside the others" {
    c ls > plain
    c fs ls -l > long
    c fs ls -lah :/ > all
    cmp plain long
    cmp plain all
    run -0 c fs ls -1 :/a :/b
    [ "$output" = $'/a/deep\n/a/lines.txt\n/b/lines.txt' ]
    [ "$(c fs ls :/a :/b --json | jq -r '[.[].name] | join(" ")')" = "/a/deep /a/lines.txt /b/lines.txt" ]
    [ "$(c fs ls -ld :/a :/b --json | jq length)" = 2 ]
    run -1 c fs ls -1 :/a :/none :/b
    has "/a/lines.txt"
    has "list :/none: No such file or directory"
    has "/b/lines.txt"
    run -1 c fs ls :/none --json
    lacks "["
    run -1 c fs ls ':/a/*.txt'
    has "cv --dir $CLUSTER fs find :/DIR -name PATTERN"
    run -2 c fs ls -t
    has "cv --dir $CLUSTER fs ls --json | jq"
}

@test "stat of several names: records for people, one array for scripts" {
    [ "$(c fs stat :/a :/b | grep -c '^path')" = 2 ]
    [ "$(c fs stat :/a :/b --json | jq -r '[.[].path] | join(" ")')" = ":/a :/b" ]
    [ "$(c fs stat :/a --json | jq -r .path)" = ":/a" ]
}

@test "find takes the words of find(1), several trees, and none for everything" {
    everywhere=$':/a/deep/more.txt\n:/a/lines.txt\n:/b/lines.txt'
    [ "$(c fs find -name '*.txt')" = "$everywhere" ]
    [ "$(c find :/a :/b -type f -name '*.txt' -size +1)" = "$everywhere" ]
    [ "$(c fs find :/a -maxdepth 1 -type f)" = ":/a/lines.txt" ]
    [ "$(c fs find :/ -type f -mtime -1)" = "$everywhere" ]
    [ -z "$(c fs find :/ -type f -mtime +1)" ]
    [ "$(c fs find :/ -type f -mtime 0)" = "$everywhere" ]
    [ -z "$(c fs find :/ -type f -mtime 1h)" ]
    run -2 c fs find :/ -name '*.txt' -delete
    has "xargs -d '\n' cv --dir $CLUSTER fs rm"
    c fs ls -1 :/a/lines.txt
}

@test "du: -s and -h change nothing, -d shows the directories below" {
    c du > plain
    c fs du -sh > summed
    cmp plain summed
    c fs du -d 1 --json > one
    [ "$(jq -r '[.[] | "\(.path) \(.files) \(.directories) \(.bytes)"] | join(", ")' one)" = ":/a 2 2 102, :/b 1 1 51, :/ 3 4 153" ]
    c fs du -d 1 --cached --json :/ > held
    [ "$(jq -c 'map({path, files, directories, bytes, space})' held)" = "$(jq -c . one)" ]
    [ "$(c fs du -d 9 :/a --json | jq -r '[.[].path] | join(" ")')" = ":/a/deep :/a" ]
    [ "$(c fs du :/a/lines.txt --json | jq -c '.[0] | [.files, .bytes]')" = "[1,51]" ]
}

@test "head -3, tail -3, tail +3, -c: as head(1) and tail(1)" {
    for arguments in "head -3" "head -12" "head -n 2" "head -c 4" "tail -3" "tail -n +18" "tail -c 4" "tail -c +49" "tail -n +1"; do
        # shellcheck disable=SC2086
        c fs $arguments :/b/lines.txt > ours
        # shellcheck disable=SC2086
        $arguments "$CLUSTER/lines" > theirs
        cmp ours theirs || { echo "$arguments"; false; }
    done
    c fs head :/b/lines.txt -12 | cmp - <(head -12 "$CLUSTER/lines")
    c fs head -n 1 :/a/lines.txt :/b/lines.txt > ours
    printf '==> :/a/lines.txt <==\n1\n\n==> :/b/lines.txt <==\n1\n' | cmp ours -
    cv fs head -c "$CLUSTER/curvine.yaml" -1 :/b/lines.txt # still a configuration
}

@test "tail -f shows what is added, and ends when nobody reads" {
    c fs put "$CLUSTER/lines" :/log
    cv --dir "$CLUSTER" fs tail -n 1 -f :/log > seen 3>&- &
    started[tail]=$!
    until_ok 10 grep -qx 20 seen
    seq 22 > longer
    c fs put longer :/log
    until_ok 10 grep -qx 22 seen
    [ "$(cat seen)" = $'20\n21\n22' ]
    timeout $((20 * ${CV_PATIENCE:-1})) bash -c "cv --dir '$CLUSTER' fs tail -f :/log | head -n 1"
}

@test "mount -o ro mounts read-only; -o json is a form of output, as everywhere" {
    why=$(no_fuse)
    [ -z "$why" ] || skip "$why"
    mkdir "$CLUSTER/mnt"
    c mount -o ro -o noexec :/a "$CLUSTER/mnt" 3>&-
    cmp "$CLUSTER/mnt/lines.txt" "$CLUSTER/lines"
    run ! touch "$CLUSTER/mnt/new"
    has "Read-only file system"
    c mount -o json | jq -e --arg d "$CLUSTER/mnt" '.[] | select(.where == $d).mode | test("^ro,") and test("noexec")'
    c umount "$CLUSTER/mnt"
    run -2 c mount -o rx :/a "$CLUSTER/mnt"
    has "unknown mount option 'rx'"
}

@test "cv local start and stop do what up and down do" {
    run -0 cv local start --dir "$CLUSTER" 3>&-
    has "runs already"
    cv local stop --dir "$CLUSTER"
    run -2 cv --dir "$CLUSTER" start
    has "cv local up --dir $CLUSTER"
    cv local start --dir "$CLUSTER" 3>&-
    c ls
}
