#!/usr/bin/env bats
# cv completion in the three shells. tests/support/tools/contract holds every command and option against the scripts.
# run-bats: 5 s
load ../lib

setup_file() {
    CURVINE_LOCAL=$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)
    export CLUSTER=$CURVINE_LOCAL
    cv local up --capacity 64MiB 3>&- # tests that it finds its directory without --dir
    cv fs mkdir -p ':/two words/below'
    cv fs touch ':/two words/$(odd)'
}

teardown_file() {
    cluster_remove
}

# Lines of "what is typed|the last word after Tab".
cases() {
    cat <<'END'
cv loc|local
cv --dir x loc|local
cv -o json fs fi|find
cv --js|--json
cv mount --param-f|--param-file
cv mount restart --prog|--program
cv sync status --fi|--files
cv sync status --dry|--dry
cv fs ls fin|fin
cv fs put sam|sample
cv fs ls :/two|:/two words
cv fs ls :/two\ words/b|:/two words/below
cv fs cat :/two\ words/\$|:/two words/$(odd)
END
}

begin() { # SHELL
    command -v "$1" >/dev/null || skip "no $1"
    export CURVINE_LOCAL=$CLUSTER HOME=$PWD
    unset "${!XDG_@}"
    touch sample
    cv completion "$1" >_cv
}

# Type each case with a Tab into an interactive shell, and have it write down the last word.
types() { # COMMAND FIRST_LINE
    {
        echo "$2"
        echo 'last() { shift $(($# - 1)); printf "%s\n" "${1%/}" >>words; }'
        cases | sed 's/|.*/\t\x01last /'
        echo exit
    } | TERM=xterm timeout 60 script -qec "$1" /dev/null 3>&-
    cases | cut -d'|' -f2 | diff - words
}

@test "bash completes commands, options, local files and paths of the namespace" {
    begin bash
    types 'bash --norc' 'source ./_cv; COMP_WORDBREAKS=${COMP_WORDBREAKS/:}'
}

@test "zsh completes commands, options and paths from its first Tab on" {
    begin zsh
    types 'zsh -f' 'bindkey -e; fpath=($PWD $fpath); autoload compinit; compinit -u -D'
}

@test "fish completes commands, options and paths" {
    begin fish
    cases | cut -d'|' -f1 | fish --no-config -c 'source ./_cv
        while read -l line
            set -l offers (complete -C $line | cut -f1) (string split " " -- $line)[-1]
            echo (string trim -r -c / -- $offers[1])
        end' >words
    cases | cut -d'|' -f2 | diff - words
}

@test "another shell is refused" {
    run -2 cv completion tcsh
    has "bash, zsh or fish"
}
