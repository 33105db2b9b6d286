#!/usr/bin/env bats
# tests/lint/check-assertions: what it finds, and what it lets pass.
# run-bats: 3 s
load ../lib

# check HEAD LINE...: a file with one test or function of these lines.
check() {
    printf '%s\n' "$1 {" "${@:2}" "}" >case.bats
    "$CV_ROOT/tests/lint/check-assertions" case.bats
}

TEST='@test "t"'

@test "check-assertions finds assertions that cannot fail, and names the line" {
    for line in '! grep a b' '[ -e a ] && [ -e b ]' 'true && has x' 'if true; then ! false; fi' '[ -e a ] | cat' 'echo "$(h''as x)"'; do
        run -1 check "$TEST" true "$line" true
        has "case.bats:3: "
        has " fail"
    done
    run -1 check "$TEST" '[ -e a ] &&' '    [ -e b ]' true
    has "case.bats:2: "
    run -1 check "$TEST" 'bash -e <<END' '! false' true END
    has "case.bats:3: this line of a quoted script"
    run -1 check "$TEST" 'ready() {' '[ -e a ]' '[ -e b ]' '}' 'until_ok 5 ready' '[ -e c ]' true
    [ "$output" = "case.bats:3: set -e is off in ready: add '|| return 1'" ]
}

@test "check-assertions accepts what can fail, and the result of a function" {
    run -0 check "$TEST" 'run ! grep a b' '[ -e a ] && [ -e b ] || skip' '! false || return 1' 'echo "a; ! b" # ; ! c' \
        'if [ -e a ] && [ -e b ]; then true; fi' '[[ -e a && -e b ]]' 'true'
    run -0 check 'gone()' true '! kill -0 1'
    run -1 check 'gone()' '! kill -0 1' true
}

@test "a sleep before an assertion needs a wait or a reason" {
    run -1 check "$TEST" 'sleep 1' 'echo' '[ ! -e a ]'
    has "case.bats:2: a sleep before an assertion"
    run -0 check "$TEST" 'sleep 1 # the kill comes anywhere in the work' '[ ! -e a ]'
    run -0 check "$TEST" 'sleep 1' 'until_ok 5 true' '[ ! -e a ]'
    run -0 check "$TEST" 'until [ -e a ]; do sleep 1; done' '[ -s a ]'
}

@test "in tests/system, one helper starts clusters" {
    mkdir -p tests/system
    cd tests/system
    local up='local up'
    for line in "cv $up" "true && A=1 c $up" "x=\$(cv --dir d $up)" 'c() { true; }' 'gone() { true; } # PID'; do
        run -1 check "$TEST" "$line"
        has "case.bats:2: "
    done
    run -0 check "$TEST" cluster_start "run -2 cv $up" "has 'cv $up'" "cv $up # as another user"
}

@test "a file that is not there is refused" {
    run -2 "$CV_ROOT/tests/lint/check-assertions" nowhere.bats
    has "no such file: nowhere.bats"
}
