#!/usr/bin/env bats
# cv top in a real terminal, replaying the made-up cluster of tests/system/cli/screens/scene: golden screens, keys, and every way out.
# run-bats: 10 s
load ../lib
load ../screen

setup_file() {
    export TZ=UTC TAPE=$BATS_FILE_TMPDIR/scene.cvtop
    "$CV_ROOT/tests/system/cli/screens/scene" | "$CV_TOOLS/cv-scene" "$TAPE"
}

teardown() {
    screen_down
}

paused() {
    screen_up "$1" "$2" "${@:3}" cv top --replay "$TAPE" --at 5s
    shows "PAUSED|too small"
}

replay() {
    cv top --replay "$TAPE" "$@"
}

COLOUR=$'\033\\[([0-9]+;)*3[0-7]'

@test "80x24: every view, a detail page and the help" {
    paused 80 24
    for view in mounts workers masters jobs buckets hot ops events; do
        golden "80x24-$view"
        keys Tab
    done
    screen -e | grep -qE "$COLOUR"
    keys 6 Down Enter
    golden 80x24-detail
    keys 1
    shows "a replay runs no commands"
    keys F1
    golden 80x24-help
}

@test "120x40 and 40x10, from the start and resized" {
    paused 120 40
    golden 120x40
    paused 40 10
    golden 40x10
    resize 120 40
    golden 120x40
    resize 30 3
    shows "^terminal too small: need 20x7"
    resize 80 24
    golden 80x24-mounts
    resize 40 10
    golden 40x10
}

@test "without colour the screen says the same; without UTF-8 it uses ASCII" {
    paused 80 24 NO_COLOR=1
    golden 80x24-mounts
    screen -e >styled
    run -1 grep -E "$COLOUR" styled
    for poor in LC_ALL=C TERM=vt100; do
        paused 80 24 $poor
        keys 6
        golden 80x24-ascii
    done
}

@test "a replay plays to the dead leader, and steps back from there" {
    screen_up 80 24 cv top --replay "$TAPE" --interval 0.2s
    shows "PAUSED 8/8"
    golden 80x24-dead-leader
    keys '[' '['
    golden 80x24-mounts
    keys '{' '['
    shows "12:00:00 PAUSED 1/8"
    shows "this is the oldest frame"
    keys Space
    shows "PAUSED 8/8"
}

@test "sort, search and filter; the cursor stays on its row" {
    paused 80 24
    keys / GPU-02 Enter '>'
    golden 80x24-sorted
    keys '<' '{'
    shows "PAUSED 1/8"
    shows "^>gpu-022"
    keys '}' '[' '[' F4 'gpu !ok' Enter
    golden 80x24-filtered
    keys F4 ' zzz' Enter
    shows "No row matches"
    keys Escape
    golden 80x24-mounts
    keys d
    shows "wrote cv-top-"
    [ "$(jq '.mounts | length' cv-top-*.json)" = 25 ]
}

modes_are() {
    [ "$(term display -p '#{alternate_on}#{cursor_flag}#{keypad_cursor_flag}')" = "$1" ]
}

@test "the terminal is restored after q, Ctrl-C, signals and crashes" {
    cat >wrapper <<'END'
trap : INT
ulimit -c 0
for round; do
    stty -g >before
    sh -c 'echo $$ >pid; exec cv top --replay "$TAPE" --at 5s'
    status=$?
    stty -g >after
    echo "$round ended with $status."
    read -r _ || exit
done
END
    ways=(q:0 C-c:0 TERM:0 HUP:129 ABRT:134 SEGV:139 USR1:138)
    screen_up 80 24 env -u CV_TEST_CRASH_LOG --default-signal ASAN_OPTIONS=handle_segv=0 sh wrapper "${ways[@]}"
    for way in "${ways[@]}"; do
        shows PAUSED
        modes_are 101
        case $way in q* | C-c*) keys "${way%:*}" ;; *) kill "-${way%:*}" "$(cat pid)" ;; esac
        shows "$way ended with ${way#*:}\."
        modes_are 010
        cmp before after
        [ "$way" = "${ways[-1]}" ] || keys Enter
    done
}

@test "Ctrl-Z gives the terminal back, and fg takes it again" {
    screen_up 80 24 HISTFILE=/dev/null bash --norc -i
    keys 'cv top --replay $TAPE --at 5s' Enter
    shows PAUSED
    keys C-z
    shows Stopped
    modes_are 010
    keys fg Enter
    golden 80x24-mounts
    keys q
    until_ok 20 modes_are 010
}

@test "without a terminal: tables, JSON and YAML" {
    run -0 replay --once --columns name,write --sort write --filter etl mounts
    [ "$(xargs <<<"$output")" = "CLIENT WRITE/s etl-3 190M" ]
    run -0 replay --once
    has '/wh/\x1b[2J\xff/'
    lacks $'\033'
    [ "$(replay --batch --json | jq -c '[.state, .silence_ms, .cluster.hit_percent]' | uniq | xargs)" = \
        "[DEGRADED,null,97.2] [DOWN,1000,null] [DOWN,2000,null]" ]
    replay --json --filter '!gpu-1' | jq . >frame.json
    [ "${GOLDEN:-}" != write ] || jq -c 'to_entries[] | {(.key): (.value | .[0]? // .)}' frame.json >"$CV_ROOT/tests/system/cli/screens/json.txt"
    jq -c 'to_entries[] | {(.key): (.value | .[0]? // .)}' frame.json | sed 's/\.0\([,}]\)/\1/g' | diff -u "$CV_ROOT/tests/system/cli/screens/json.txt" -
    run -0 replay -o yaml workers
    has w7:8997
    screen_up 80 24 TERM=dumb sh -c 'cv top --replay "$TAPE" --at 7s masters; read -r _'
    shows "^ m2:8995 .* LOST"
    run -1 bash -c 'cv top --replay "$TAPE" > /dev/full'
    has "No space left"
}

@test "mistakes and damaged recordings are named" {
    run -2 replay disks
    has "there is no view 'disks'; there are: mounts workers"
    run -2 replay --sort speed hot
    has "no column 'speed'; it has: path read"
    for wrong in "-d 0" "-d 11s" "-d nan" "-n 0" "-n x" "--at soon" "--record x" "--columns name,"; do
        # shellcheck disable=SC2086
        run -2 replay $wrong
    done
    run -1 cv top --replay "$BATS_TEST_FILENAME"
    has "is not a recording"
    head -c -10 "$TAPE" >short
    [ "$(cv top --replay short --batch --json | wc -l)" = 7 ]
    cp "$TAPE" damaged
    printf 'damage' | dd of=damaged bs=1 seek=200 conv=notrunc status=none
    run -1 cv top --replay damaged --batch --json masters
    has "skipping frame 1"
    [ "$(grep -c '^{' <<<"$output")" = 7 ]
}
