#!/usr/bin/env bats
# tests/support/affected on a small project, and the help of the Makefile.
# run-bats: 3 s
load ../lib

project() {
    mkdir -p project/{src/{low,high,apart},tests/{unit/x,system/a,support}}
    cd project
    cp "$CV_ROOT/tests/support/affected" tests/support
    touch src/{low,high,apart}/{module.mk,x.h,x.c} tests/system/{inner.bash,a/two.bats}
    echo '#include "low/x.h"' >src/high/x.c
    for name in low high apart; do echo "#include \"$name/x.h\"" >tests/unit/x/test_$name.c; done
    echo 'load ../inner' >tests/system/outer.bash
    echo 'load ../outer' >tests/system/a/one.bats
    echo 'src/low/*: a/two' >tests/support/affected.txt
    printf '%s\n' 'unit: ; false' 'layers circles bats-quick: ; echo $(T) >../$@' >Makefile
    export GIT_CONFIG_GLOBAL=/dev/null MAKEFLAGS=
    git init -q -b main
    git add .
    git -c user.name=test -c user.email=test@localhost commit -qm first
}

@test "a source selects its subject and the unit tests that link it, and a failure stops no other step" {
    project
    echo >>src/low/x.c
    run -0 tests/support/affected --list
    [ "${lines[0]}" = "# nearest: make unit T=low" ]
    has "make unit 'T=high low'"
    [ ! -e ../bats-quick ]
    run -1 tests/support/affected
    has "FAIL  make unit"
    [ "$(cat ../bats-quick)" = a/two ]
}

@test "a helper selects who loads it, a new test itself, and an unknown file everything" {
    project
    [ "$(tests/support/affected --list tests/system/inner.bash)" = "make bats-quick T=a/one" ]
    [ "$(tests/support/affected --list src/apart | grep -v nearest)" = "make check-merge" ]
    mv tests/system/a/{two,new}.bats
    [ "$(tests/support/affected --list)" = "make bats T=a/new" ]
    run -2 tests/support/affected src/none
    run -1 tests/support/affected --since none
    has "cannot find the change"
}

@test "the table names only tests that exist" {
    cd "$CV_ROOT"
    while read -r word; do
        case $word in
        */*) compgen -G "tests/system/$word.bats" ;;
        *) grep "^$word:" Makefile ./*/*.mk ./*/*/*.mk ;;
        esac
    done < <(sed -n 's/^[^#]*: //p' tests/support/affected.txt | tr ' ' '\n' | sort -u)
}

@test "make help fits one screen" {
    MAKEFLAGS='' make -s -C "$CV_ROOT" help >shown
    grep -q '^  check ' shown
    [ "$(wc -l <shown)" -lt 24 ]
    [ "$(wc -L <shown)" -le 80 ]
}
