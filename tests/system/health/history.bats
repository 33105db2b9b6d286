#!/usr/bin/env bats
# The history of cv log: who has removed a path, what it selects, and who may read it. Its bounds: tests/unit/master/test_master_history.c.
# run-bats: 10 s
load ../lib
load ../live

setup_file() {
    live_up --capacity 256MiB
}

@test "a removal has its time, user, host and key, and is found by its path" {
    c fs mkdir -p :/team/{data,tree/{a,b}} :/team-2
    c auth add team --subtree :/team --file team.key
    c fs touch :/team/data/{labels,other} :/team/tree/{a,b}/f :/team-2/f
    CURVINE_KEY_FILE=team.key c fs rm :/team/data/labels
    c fs mv :/team/data :/team/moved
    c fs rm -r :/team/tree
    c fs rm :/team-2/f
    shows ".removals | map([.op, .path, .new_path, .key, .user, .host]) == [
        [\"remove\", \":/team/data/labels\", null, \"team\", $UID, \"$HOSTNAME\"],
        [\"rename\", \":/team/data\", \":/team/moved\", null, $UID, \"$HOSTNAME\"]]" log removed :/team/data/labels
    shows '.removals[-1] | .op == "remove" and .path == ":/team/tree"' log removed :/team/tree/a/f
    shows '[.removals[].names] | add == 7' log removed :/team
    shows '.reaches_back_to == .removals[0].time' log removed --user "$UID" --host "$HOSTNAME" --since 1h
    for other in "--user 4711" "--host elsewhere" "--until 1h" :/team/never; do
        # shellcheck disable=SC2086
        shows '.removals == [] and .reaches_back_to != null' log removed $other
    done
    run -0 c log removed :/team-2/f
    has "reaches back to"
    run -2 c log removed --user no-such-user
}

@test "--since and --until take local times" {
    export TZ=Asia/Kolkata
    c fs touch :/timed
    c fs rm :/timed
    at() { date -d "$1 minutes" "+$2"; }
    finds() { shows ".removals | length == $1" log removed :/timed "${@:2}"; }
    for form in %R %T '%F %R' '%F %T' %FT%T %FT%T%z; do
        finds 1 --since "$(at -5 "$form")"
        finds 1 --since "$(at -5 "$form")" --until "$(at +5 "$form")"
        finds 0 --since "$(at -9 "$form")" --until "$(at -5 "$form")"
    done
    finds 1 --since "$(at -5 %F)"
    finds 1 --since "$(at +5 %R)" # yesterday
    finds 0 --since "$(TZ=UTC at +5 %FT%TZ)"
    run -2 c log removed --since 25:00
    has "14:30"
}

@test "a mount's removals name their process, also in a directory that it has just made" {
    needs_mount
    mkdir "$MNT/new"
    touch "$MNT/new/"{gone,kept}
    rm "$MNT/new/gone" &
    wait $!
    until_ok 20 shows ".removals | map([.op, .pid, .program]) == [[\"remove\", $!, \"rm\"]]" log removed "$MNT/new/gone"
    touch "$MNT/top"
    mv "$MNT/top" "$MNT/moved-top"
    until_ok 20 shows '.removals | map(.program) == ["mv"]' log removed :/top
    rm -r "$MNT/new"
    until_ok 20 shows '.removals[-1].path == ":/new"' log removed "$MNT/new/kept"
}

@test "only administrators of the whole cluster read the history and the savings of teams" {
    c fs mkdir -p :/ours :/theirs/secret
    c fs rm -r :/theirs/secret
    c auth add part --role admin --subtree :/ours --file part.key
    c auth add writer --file writer.key
    c auth add reader --role read-only --file reader.key
    c auth add admin --role admin --file admin.key
    for command in "log removed" "log events" "log slow" "cost --teams"; do
        # shellcheck disable=SC2086
        for key in part writer reader; do
            CURVINE_KEY_FILE=$key.key run -1 c $command
            lacks secret
            [ "$UID" != 0 ] || run -1 as_nobody $command
        done
    done
    CURVINE_KEY_FILE=admin.key run -0 c log removed
    has :/theirs/secret
}

@test "cv cost shows a loss as a loss, and a saving for each team" {
    mkdir -p store/{a,b}
    head -c 512K /dev/urandom | tee store/a/f >store/b/f
    c mount "file://$PWD/store" :/lake --param prices=download:2048 --param prefetch=no
    for team in a b; do c auth add $team --subtree :/lake/$team --file $team.key; done
    c load :/lake/b/f
    until_ok 20 shows '.saved == -1 and .served == 0' cost :/lake
    run -0 c cost
    has "-1.00 (a loss)"
    has "are an estimate"
    CURVINE_KEY_FILE=a.key c fs cat :/lake/a/{f,f,f} >/dev/null
    CURVINE_KEY_FILE=b.key c fs cat :/lake/b/f >/dev/null
    until_ok 20 shows '[.served / 1024, .downloaded / 1024, .direct, .saved] == [2048, 1024, 4, 2]' cost :/lake
    shows 'map([.team, .path, .served / 1024, .direct]) == [[":/lake/a", ":/lake", 1536, 3], [":/lake/b", ":/lake", 512, 1]] and
        (map(.spent) | add == 2)' cost --teams
    [ "$(master_metric 'curvine_master_month_saved_millionths{mount=":/lake"}')" = 2000000 ]
    shows '.sizes == [] and (.advice | test("too little traffic"))' cost --sizes
    kill_and_start master
    shows '.saved == 2' cost :/lake
    shows 'map(.direct) == [3, 1]' cost --teams
}
