#!/usr/bin/env bats
# The command line itself: help, mistakes, exit statuses, forms of output.
# run-bats: 10 s

load ../lib

fits_80_columns() { ! awk 'length > 80 { print "too wide: " $0 }' <<<"$output" | grep .; }

@test "cv without a command explains itself" {
    run -0 cv
    has "Usage: cv"
    has "refresh :/PATH"
    has "cv help all"
    [ "$(wc -l <<<"$output")" -lt 24 ]
    run -0 cv --help
    has "Exit status: 0 ok, 1 failed, 2 wrong usage, 3 degraded, 4 unreachable."
    fits_80_columns
    run -0 cv --version
    has "cv "
}

@test "cv help all lists every command but the older spellings, which still explain themselves" {
    run -0 cv help all
    fits_80_columns
    while read -r name; do
        grep -q "^  $name " <<<"$output"
    done < <(cv help --json | jq -r '.[] | select(.group != "Older spellings") | .command')
    lacks "export"
    lacks "  diff"
    [ "$(cv help all --json)" = "$(cv help --json)" ]
    run -0 cv help sync
    [[ $output == *"sync flush"*"the same as cv refresh"* ]]
    run -2 cv sync
    has "cv sync flush"
    run -0 cv help diff
    has "cv refresh --dry-run"
}

# cli/contract.bats checks the help of each command.
@test "the examples name known commands" {
    cv help -o json > commands.json
    jq -r '.[].command' commands.json > names
    [ -s names ]
    jq -r '.[].examples' commands.json | grep -oE '(^|\| |&& )cv [a-z]+( [a-z][a-z-]*)?' | sed 's/.*cv //' | sort -u > used
    while read -r used; do
        grep -qxF -e "$used" -e "${used% *}" names || { echo "example of unknown command: $used"; false; }
    done < used
}

@test "cv starts without libcurl, and says so if a command needs it and cannot load it" {
    touch libcurl.so.4
    LD_LIBRARY_PATH=$PWD cv version
    LD_LIBRARY_PATH=$PWD run -1 cv bench ufs s3://data --only store --param endpoint="http://127.0.0.1:$(free_port)" --param credentials=none
    has "this command needs libcurl"
}

@test "a family of commands lists its members" {
    run -0 cv help config
    has "config explain"
    run -0 cv config --help
    has "config explain"
    run -2 cv config
    has "config explain"
}

@test "unknown commands and options exit 2 and name what is near" {
    run -2 cv confg check
    has "unknown command 'confg', did you mean 'cv config'?"
    run -2 cv config chek
    has "did you mean 'cv config check'?"
    run -2 cv xyzzy
    has "unknown command 'xyzzy'"
    lacks "did you mean"
    run -2 cv config show --jsno
    has "unknown option --jsno, did you mean --json?"
    run -2 cv version -q
    has "unknown option -q"
    run -2 cv version -o
    has "-o needs a value"
    run -2 cv version --json=x
    has "--json takes no value"
    run -2 cv -o xml version
    has "expected table, wide, json or yaml"
    run -2 cv --timeout soon version
    has "expected a duration"
    run -2 cv version extra
    has "takes no arguments"
}

@test "global options stand before and behind the command" {
    run -0 cv -o json version
    [ "$(jq -r .version <<<"$output")" = "$(cv version --json | jq -r .version)" ]
    cv version -o yaml | grep -q '^version: '
}

@test "abbreviations, hidden flags and shared letters keep working" {
    for line in "fs ls -lahA --rec" "fs du -sh --max-depth 1" "fs find -maxdepth 1" "fs rm -Rf" "mount -O ro" \
        "raft promote --force --node 1" "auth add --e 1d --js"; do
        # shellcheck disable=SC2086
        run -2 cv $line -Z
        has "unknown option -Z"
    done
    run -2 cv fs head -c missing.yaml :/a
    has "missing.yaml"
    lacks "--bytes"
    run -2 cv version -- --json
    has "takes no arguments"
}

@test "results go to stdout, complaints to stderr" {
    cv config chek 2>err >out || true
    [ -s err ]
    [ ! -s out ]
    cv version 2>err >out
    [ -s out ]
    [ ! -s err ]
}

@test "output that cannot be written is a failure, a closed pipe is not" {
    run -1 bash -c 'cv config show > /dev/full'
    has "No space left on device"
    run -1 bash -c 'cv config sample > /dev/full'
    run -0 bash -c 'set -o pipefail; cv config sample | true'
}

@test "colour only on terminals that want it" {
    command -v script > /dev/null || skip "no script(1)"
    TERM=xterm script -qec "cv config show log" /dev/null < /dev/null > colour 3>&-
    grep -q $'\033\\[1mKEY' colour
    TERM=xterm NO_COLOR=1 script -qec "cv config show log" /dev/null < /dev/null > plain 3>&-
    TERM=xterm script -qec "cv config show log --no-color" /dev/null < /dev/null >> plain 3>&-
    TERM=dumb script -qec "cv config show log" /dev/null < /dev/null >> plain 3>&-
    cv config show log >> plain
    [ "$(grep -c KEY plain)" = 4 ]
    run -1 grep -q $'\033' plain
}

@test "cv(1) describes every command, and daemons and curvine.yaml have pages" {
    cv help --man > cv.1
    [ "$(cv help -o json | jq length)" = "$(grep -c '^\.B cv ' cv.1)" ]
    cv config sample --man | grep -q '^\.B masters'
    for daemon in cv-master cv-journal; do
        "$daemon" --man | grep -q "^\.TH \"${daemon^^}\" 8"
    done
}

@test "cv shows the version of the packages, and the list of changes begins with it" {
    version=$(cv version --json | jq -r .version)
    grep -x "VERSION := $version" "$CV_ROOT/Makefile"
    [ "$(grep -m 1 '^## [0-9]' "$CV_ROOT/CHANGELOG.md")" = "## ${version%.*}" ]
}
