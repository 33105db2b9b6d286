#!/usr/bin/env bats
# Text stays text: in the source, and in what each command of contract.txt prints.
# run-bats: 20 s, long
load ../lib
load ../live
load ../contract

@test "the check of the build finds output that does not escape, and commands that do not quote" {
    cat >bad.c <<'END'
printf("%d %s\n", n, name);
fprintf(stderr, "a" TEXT_FMT, TEXT_ARG(name));
fputs(ok ? "yes" : name, stdout);
vfprintf(stderr, format, args);
snprintf(a, n, "try: cv load -r :%s", path);
cli_say(cli, "%.*s: cv "
             "fs rm '%s'", 3, "abc", path);
found(l, "cv raft replace %s %s", SHELL(node), address);
END
    cat >good.c <<'END'
printf("%d %s\n", n, ok ? "yes" : cv_error_text(r)); /* printf("%s", name); */
print_text(stdout, "%s\n", name);
fwrite(p, 1, n, stdout); /* raw: a file's content */
snprintf(a, n, "%s: cv load -r :%s", name, SHELL(path));
cli_say(cli, "cv mount restart: '%s' is dead\n", point);
END
    "$CV_ROOT/tests/lint/check-text" good.c
    run -1 "$CV_ROOT/tests/lint/check-text" bad.c
    [ "$(grep -o 'bad.c:[0-9]*' <<<"$output" | cut -d: -f2 | xargs)" = "1 2 3 4 5 6 8" ]
}

@test "every command with a path keeps a hostile name as text, and its advice can be typed" {
    contract names
}
