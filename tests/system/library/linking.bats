#!/usr/bin/env bats
# libcurvine as other people's programs meet it: headers and libraries of an installed tree, and nothing of this one.
# run-bats: 10 s

load ../lib

installed() {
    make -s -C "$CV_ROOT" install DESTDIR="$PWD/root" PREFIX=/usr 3>&-
    export PKG_CONFIG_PATH=$PWD/root/usr/lib/pkgconfig PKG_CONFIG_SYSROOT_DIR=$PWD/root
}

@test "a program is compiled against what is installed, with the shared and with the static library, by gcc and clang" {
    installed
    # Its own functions may be called as ours are inside.
    cat > program.c <<'C'
#include <curvine.h>
#include <curvine_error.h>
#include <stdio.h>

int loop_stop(void);
int log_error(int code);
int loop_stop(void) { return 7; }
int log_error(int code) { return printf("%s\n", curvine_strerror(code)); }

int main(void)
{
    struct curvine *cv;
    int r = curvine_open(&(struct curvine_options){.masters = "unix:nobody.sock", .timeout_ms = 100}, &cv);
    return loop_stop() == 7 && r == -CV_UNREACHABLE && log_error(r) > 0 ? 0 : 1;
}
C
    for cc in gcc clang; do
        command -v $cc || continue
        # shellcheck disable=SC2046
        $cc -std=c11 -Wall -Wextra -Werror -pedantic program.c $(pkg-config --cflags --libs curvine) -o shared
        LD_LIBRARY_PATH=$PWD/root/usr/lib run -0 ./shared
        has "cannot be reached"
        run -0 ldd shared
        has "libcurvine.so.0"
        # shellcheck disable=SC2046
        $cc -std=c11 -Wall -Wextra -Werror program.c $(pkg-config --static --cflags --libs curvine | sed 's/-lcurvine/-l:libcurvine.a/') -o static
        run -0 ./static
        has "cannot be reached"
        run -0 ldd static
        lacks "libcurvine"
    done
}

@test "both libraries export what the headers declare, and nothing else" {
    installed
    grep -hoE '\bcurvine_[a-z_]+\(' root/usr/include/curvine{,_urls}.h | tr -d '(' | grep -vx curvine_open_now | sort -u > declared
    [ "$(wc -l < declared)" -gt 30 ]
    nm -g --defined-only root/usr/lib/libcurvine.a | awk 'NF == 3 { print $3 }' | sort | diff declared -
    nm -D --defined-only root/usr/lib/libcurvine.so.0 | awk '$2 != "A" { sub("@.*", "", $3); print $3 }' | sort | diff declared -
}

@test "curvine_error.h has each code of the library's table, with its number" {
    installed
    { echo '#include "base/error.h"'; grep -o 'CV_[A-Z_]* = [0-9]*' root/usr/include/curvine_error.h |
        sed 's/\(.*\) = \(.*\)/_Static_assert(\1 == \2, "\1");/'; } > codes.c
    cc -fsyntax-only -I "$CV_ROOT/src" codes.c
    [ "$(grep -c Static_assert codes.c)" = "$(grep -c '^CV_ERR(' "$CV_ROOT/src/base/error.def")" ]
}
