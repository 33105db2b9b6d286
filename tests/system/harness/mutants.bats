#!/usr/bin/env bats
# tests/support/mutants/mutate on a small project.
# run-bats: 2 s
load ../lib

project() {
    mkdir core patches
    cp "$CV_ROOT/tests/support/mutants/mutate" patches
    touch core/module.mk
    printf '%s\n' 'if (late && open)' '    return 0;' 'sync();' 'return 0;' >core/x.c
    EDITOR="sed -i -e 's/open)/open \&\& !MUTANT(a))/' -e '\$i if (MUTANT(b)) abort();'" patches/mutate renew core/x.c
}

@test "a patch fits after lines have moved, and after white space and comments have changed" {
    project
    printf '%s\n' 'begin();' 'if (late && /* why */' '    open)' '    return 0;' 'sync();' '' 'return 0;' >core/x.c
    patches/mutate copy core/x.c copy.c
    [ "$(tr -d ' \n' <copy.c)" = 'begin();if(late&&open&&!MUTANT(a))return0;sync();if(MUTANT(b))abort();return0;' ]
}

@test "a hunk that has no place, or two, fails the copy until it is renewed" {
    project
    sed -i 's/late/overdue/' core/x.c
    run -1 patches/mutate copy core/x.c copy.c
    has "make mutants"
    [ ! -e copy.c ]
    EDITOR=true run -1 patches/mutate renew
    EDITOR="sed -i -e '/^[-+#]/d' -e 's/open)/open \&\& !MUTANT(a))/'" patches/mutate renew
    patches/mutate copy core/x.c copy.c
    [ "$(grep -c MUTANT copy.c)" = 2 ]
    echo 'if (overdue && open) {}' >>core/x.c
    run -1 patches/mutate copy core/x.c copy.c
}

@test "the product has no mutants" {
    run -1 grep -rn --include='*.[ch]' --exclude-dir={tests,build} 'MUTANT(' "$CV_ROOT"
}
