#!/usr/bin/env bats
# The linter of words.

load ../lib

@test "old words are refused in identifiers and file names, but not in texts, released names or their other meanings" {
    cat >tally.c <<'END'
int answer_bytes;
#define ASK_MS 5
void own_node_free(void);
int ticket;
END
    cat >good.c <<'END'
int task, lookup, owner, own, power_cut_ns; /* the answer */
const char *name = "scribe";
int type = MSG_write_turn, flags = CURVINE_OWN_DIRECTORIES;
END
    "$CV_ROOT/tests/lint/check-words" good.c
    run -1 "$CV_ROOT/tests/lint/check-words" tally.c
    [ "$(grep -o 'tally.c:[0-9]*: [A-Za-z_]*' <<<"$output" | cut -d: -f2,3 | xargs)" = "2: ASK_MS 1: answer_bytes 3: own_node_free 1: tally 4: ticket" ]
    [[ $output == *"answer_bytes: for 'answer', say response"* ]]
}
