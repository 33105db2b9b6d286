#!/usr/bin/env bats
# tests/support/failures: its last section has the name and the cause of a failed test, in each language.
# run-bats: 1 s
load ../lib

in_short() { "$CV_ROOT/tests/support/failures" | sed '1,/^== in short$/d'; }

@test "Go: an error, a panic, and a specification of Ginkgo" {
    run -0 in_short <<'END'
=== RUN   TestGood
    a_test.go:5: a good note
--- PASS: TestGood (0.00s)
=== RUN   TestSanity
  [FAILED] in [It] - node.go:7 @ 01/02/27 10:00:00.000
  [FAILED] Unexpected error:
      <*status.Error | 0x1>:
      no answer in 10s

  [FAIL] Node Service [It] should work
--- FAIL: TestSanity (1.00s)
=== RUN   TestBad
    a_test.go:8: a good step
    a_test.go:9: the cause
a line of a daemon
--- FAIL: TestBad (0.10s)
panic: test timed out after 10m0s
	running tests:
		TestSlow (9m0s)

goroutine 1 [running]:
FAIL	curvine/pod	600.1s
END
    has "TestBad (0.10s) a_test.go:9: the cause"
    has "no answer in 10s"
    has "Node Service [It] should work"
    has "timed out after 10m0s running tests: TestSlow"
    has curvine/pod
    lacks good
    [ "${#lines[@]}" = 6 ]
}

@test "pytest" {
    run -0 in_short <<'END'
________ test_bad[1] ________
>       read()
_ _ _ _ _ _ _ _
E       OSError: the cause

FAILED tests/test_a.py::test_bad[1] - OSE...
END
    [[ $output == "FAILED test_bad[1]: "*"OSError: the cause" ]]
}

@test "Maven, also after its colours" {
    run -0 in_short <<<$'[ERROR] Failures: \n\e[0m[ERROR]   FileTest.reads:12 expected: <1> but was: <2>\n[ERROR] -> [Help 1]'
    [ "$output" = "[ERROR]   FileTest.reads:12 expected: <1> but was: <2>" ]
}

@test "cargo: a panic, a returned error, and a crash" {
    run -0 in_short <<'END'
---- reads stdout ----

thread 'reads' (71) panicked at tests/files.rs:3:5:
the cause
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace

---- writes stdout ----
Error: NotFound

Caused by:
  process didn't exit successfully: `/a/long/path/files-12 --quiet` (signal: 11, SIGSEGV: invalid memory reference)
END
    has "'reads' (71) panicked at tests/files.rs:3:5: the cause"
    has "writes stdout ---- Error: NotFound"
    has SIGSEGV
    lacks BACKTRACE
}

@test "a cluster that did not start" {
    run -1 "$CV_ROOT/tests/external/sdk/with-cluster" many true
    run -0 in_short <<<"$output"
    has "the cluster did not start"
    has --masters
}
