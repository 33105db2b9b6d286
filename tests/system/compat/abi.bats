#!/usr/bin/env bats
# Programs that were compiled against a release of libcurvine go on working: tests/compat/abi.
# run-bats: 5 s
load ../lib

ABI=$CV_ROOT/tests/compat/abi
LIB=${CV_BIN%/bin}/lib

teardown() {
    cluster_remove
    end_started
}

@test "a program of each release, linked against today's library, does all it did" {
    cc -Wall -Werror -I "$ABI/0.1" "$ABI/program.c" -L "$LIB" -lcurvine -Wl,-rpath,"$LIB" -o program
    # It asks for nothing newer, so it would also run with the library it was made for.
    run -0 nm -D --undefined-only program
    has "curvine_open@CURVINE_0"
    lacks "CURVINE_1"
    cluster_new
    cluster_start --capacity 256MiB
    CURVINE_MASTERS=unix:$CLUSTER/run/master.sock run -0 ./program
    has "all of the first release works"
    cc -Wall -Werror -I "$ABI/0.2" "$ABI/program.c" -L "$LIB" -lcurvine -Wl,-rpath,"$LIB" -o program
    CURVINE_MASTERS=unix:$CLUSTER/run/master.sock run -0 ./program
    # Compiled now, it tells the library how large its options are.
    cc -Wall -Werror -I "$CV_ROOT" "$ABI/program.c" -L "$LIB" -lcurvine -Wl,-rpath,"$LIB" -o program
    run -0 nm -D --undefined-only program
    has "curvine_open_sized@CURVINE_1"
    CURVINE_MASTERS=unix:$CLUSTER/run/master.sock run -0 ./program
}

@test "fields and numbers of curvine.h are where they were; C++ takes it, too" {
    cc -I "$ABI/0.1" "$ABI/layout.c" -o before
    cc -I "$CV_ROOT" "$ABI/layout.c" -o now
    ./before >before.txt
    [ "$(wc -l <before.txt)" -gt 100 ]
    ./now | diff before.txt -
    printf '#include <curvine.h>\nint main() { return curvine_open(nullptr, nullptr); }\n' >plus.cc
    c++ -Wall -Wextra -Werror -fsyntax-only -I "$CV_ROOT/client" plus.cc
}

@test "every constant of the last releases' headers has its value" {
    for release in "$ABI"/{0.3,0.4,0.5,0.6,0.7}; do
        {
            (cd "$release" && printf '#include "%s"\n' client/*.h)
            printf '%s\n' '#include <stdio.h>' 'int main(void) {'
            sed -nE 's/^(#define|   ) (CURVINE_[A-Z_0-9]+)( +[0-9=]|,).*/printf("\2 %lld\\n", (long long)\2);/p' "$release"/client/*.h
            echo '}'
        } >values.c
        cc -I "$release" values.c -o before
        cc -I "$CV_ROOT" values.c -o now
        ./before >before.txt
        grep -x 'CURVINE_IMMUTABLE 2048' before.txt
        ./now | diff before.txt -
    done
}

@test "abidiff finds no change in the library's interface that a program could notice" {
    command -v abidiff || skip "no abidiff (make deps installs it)"
    [ "$(uname -m)" = x86_64 ] || skip "what is stored is of x86_64"
    mkdir headers
    cp "$CV_ROOT"/client/curvine*.h headers/
    for release in 0.1 0.2 0.3 0.4 0.5 0.6 0.7; do
        run -0 abidiff --headers-dir2 headers --drop-private-types --no-added-syms --suppressions "$ABI/may-change" \
            "$ABI/$release/libcurvine.abi" "$LIB/libcurvine.so.0"
        [ -z "$output" ] || has "0 Removed, 0 Changed"
    done
}
