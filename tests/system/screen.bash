# A terminal for tests, by a tmux server of the test's own: `load screen` after `load lib`.
#
#   screen_up WIDTH HEIGHT COMMAND...     keys KEY...     screen [-e]     resize WIDTH HEIGHT     screen_down
#   shows PATTERN, hides PATTERN          wait until the screen has this extended regular expression, or lacks it
#   golden NAME                           wait until it equals tests/system/cli/screens/NAME.txt. With GOLDEN=write it writes that file instead

term() {
    tmux -u -f /dev/null -S "$SCREEN/tmux" "$@" 3>&-
}

screen_up() {
    command -v tmux >/dev/null || skip "needs tmux"
    screen_down
    SCREEN=$(mktemp -d "$CV_TMP"/cv-screen-XXXXXX)
    term set -g status off \; new-session -d -x "$1" -y "$2" env TERM=screen "${@:3}"
}

screen_is_gone() {
    ! ps -o stat= -p "$1" | grep -qv Z
}

screen_down() {
    local pids
    [ -n "${SCREEN:-}" ] || return 0
    if pids=$(term display -p '#{pid},#{pane_pid}' 2>/dev/null); then
        term kill-server || true
        until_ok 20 screen_is_gone "${pids%,}"
    fi
    rm -rf "$SCREEN"
    SCREEN=
}

screen() { term capture-pane -p "$@"; }
keys() { term send-keys "$@"; }
resize() { term resize-window -x "$1" -y "$2"; }

screen_has() {
    local now
    now=$(screen) || return
    echo "$now"
    if grep -qE -- "$2" <<<"$now"; then [ "$1" = yes ]; else [ "$1" = no ]; fi
}

shows() { until_ok 40 screen_has yes "$1"; }
hides() { until_ok 40 screen_has no "$1"; }

screen_equals() { screen | diff -u "$1" -; }

golden() {
    local file=$CV_ROOT/tests/system/cli/screens/$1.txt
    if [ "${GOLDEN:-}" = write ]; then
        shows .
        sleep 1 # whoever writes them reads them afterwards
        screen >"$file"
    fi
    until_ok 20 screen_equals "$file"
}
