# What the bats tests share. Each test has its own directory ($BATS_TEST_TMPDIR, where it also runs), its own ports,
# and ends only the processes it started, by pid. Nothing sleeps and hopes: until_ok waits for a condition.
#
#   start NAME CMD...        run CMD in the background, output to NAME.log
#   stop NAME [SIGNAL]       send it (TERM), wait until it is gone; its exit status in $stopped
#   alive NAME               whether it still runs
#   daemon_of PID            the daemon of the cv-fuse with this pid, which is its supervisor
#   signal_mount SIGNAL PID  signal both of them, as when their host sleeps or dies
#   until_ok SECONDS CMD...  run CMD until it succeeds; fails, showing its last output, when the time is up
#                            (CV_PATIENCE: so many times SECONDS, for a machine that does other things as well)
#   answer_of SECONDS CMD... the same, and print what CMD printed then: asking a second time may fail again
#   steadily CMD...          run CMD four times; three must succeed. For a bound on costs that a renewal or a stall may break once
#   long_leases              clusters that start afterwards have leases which a busy machine does not lose
#   free_port                print a TCP port that nobody uses and no other test is given
#   has TEXT                 $output contains it
#   own_root MASTERS         the root of a new namespace is root's: whoever runs the tests gets it (MASTERS: as for --cluster)
#   needs_root WHY           skips unless root runs the tests
#   no_fuse                  says why who runs the tests cannot mount; nothing: they can
#
# local-cluster.bash starts clusters.
# CV_BIN names the directory of the programs (build/bin), CV_TOOLS that of the tests' own (build/tools).
# CV_TMP is a directory for clusters. Its name is short enough for unix sockets, and tests/support/run-bats puts it in memory.

bats_require_minimum_version 1.8.0
CV_ROOT=$(cd "${BASH_SOURCE[0]%/*}/../.." && pwd)
: "${CV_BIN:=$CV_ROOT/build/bin}"
: "${CV_TOOLS:=${CV_BIN%/bin}/tools}"
CV_TMP=${CV_BATS_RUN:-/tmp}
# Programs that start faster than those on the PATH may: Python without the shim of a version manager, and tests/support/tools/install-jq.
if [ ! -d "${BATS_RUN_TMPDIR:?}/bin" ]; then
    mkdir "$BATS_RUN_TMPDIR/bin"
    ln -s /usr/bin/python3 "${XDG_CACHE_HOME:-${HOME:-}/.cache}/curvine-tests/jq/bin/jq" "$BATS_RUN_TMPDIR/bin"
fi
export CV_USER_PATH=${CV_USER_PATH:-$PATH} # for installers, whose packages need a newer Python than the system's
PATH=$CV_BIN:$BATS_RUN_TMPDIR/bin:$PATH
# Nothing of who runs them: neither a cluster of theirs nor their buckets.
unset CURVINE_CONFIG CURVINE_CONF_FILE CURVINE_MASTERS CURVINE_KEY CURVINE_KEY_FILE NO_COLOR NOTIFY_SOCKET JOURNAL_STREAM "${!AWS_@}"
unset "${!AZURE_@}" "${!GOOGLE_@}" "${!GCE_@}" "${!OSS_@}" "${!ALIBABA_@}" "${!IDENTITY_@}" "${!KRB5@}"
export LC_ALL=C.UTF-8 CURVINE_LOCAL=${BATS_RUN_TMPDIR:?}/no-cluster
# Daemons that a test formats by hand start without a key. A test of the real default unsets this.
export CV_TEST_OPEN=1
# Nor their keys; and no test asks the instance it may run on for its own.
export AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_CONFIG_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true CLOUDSDK_CONFIG=/nonexistent

# shellcheck source=tests/system/local-cluster.bash
. "$CV_ROOT/tests/system/local-cluster.bash"

# bats records the stack before each command, to name the line that fails. That costs more than most commands. Skip it in subshells, whose
# records bats never sees, in bats itself, and in this file: a failure here names the caller. With another bats this may change nothing.
trace_less() {
    local code untraced='[[ $BASH_SUBSHELL != 0 || $BASH_SOURCE = */bats-core/* || $BASH_SOURCE = */lib.bash ]]'
    code=$(declare -f bats_setup_tracing) || return 0
    eval "${code/bats_debug_trap/$untraced || bats_debug_trap}"
}
trace_less

# bats joins the output of a failed test and of its teardown. This puts a line between them, for tests/support/failures.
mark_teardown() {
    local code mark='[ -n "$BATS_TEST_COMPLETED" ] || echo "--- teardown" >>"$BATS_OUT"'
    code=$(declare -f bats_teardown_trap) || return 0
    eval "${code/ teardown >>/ $mark; teardown >>}"
}
mark_teardown

setup() {
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
}

# kill -9. A shell takes its commands with it: they would go on retrying after their cluster is gone.
end_process() { # PID
    local child
    if [ "/proc/$1/exe" -ef "$BASH" ] && kill -STOP "$1" 2>/dev/null; then
        for child in $(pgrep -P "$1"); do end_process "$child"; done
    fi
    kill -9 "$1" 2>/dev/null || true
}

end_started() {
    local name
    for name in "${!started[@]}"; do
        end_process "${started[$name]}"
        wait "${started[$name]}" 2>/dev/null || true
    done
}

# A file with a teardown of its own calls end_started there.
teardown() {
    end_started
    local name
    if [ -z "$BATS_TEST_COMPLETED" ]; then
        for name in *.log; do
            [ -s "$name" ] && { echo "--- last lines of $name"; tail -n 30 "$name"; }
        done
        true
    fi
}

start() {
    local name=$1
    shift
    if [ -n "${started[$name]:-}" ]; then
        echo "start: '$name' runs already" >&2
        return 1
    fi
    "$@" </dev/null >>"$name.log" 2>&1 3>&- &
    started[$name]=$!
}

alive() {
    kill -0 "${started[$1]}" 2>/dev/null
}

daemon_of() {
    pgrep -P "$1" -x cv-mountd
}

# Neither may see the other die.
signal_mount() {
    local daemon
    daemon=$(daemon_of "$2")
    [ "$1" != KILL ] || kill -STOP "$2"
    kill "-$1" "$daemon" "$2"
}

stop() {
    local pid=${started[$1]:?stop: never started: $1} deadline=$((SECONDS + 20 * ${CV_PATIENCE:-1}))
    if [ "${2:-}" = KILL ]; then end_process "$pid"; else kill "-${2:-TERM}" "$pid" 2>/dev/null || true; fi
    while kill -0 "$pid" 2>/dev/null; do
        if [ $SECONDS -ge $deadline ]; then
            echo "stop: '$1' is still there" >&2
            return 1
        fi
        sleep 0.02
    done
    stopped=0
    wait "$pid" || stopped=$?
    unset "started[$1]"
}

# A long wait asks less often, and bats does not trace CMD: both would take the processor from what the test waits for.
# "jq -e" of version 1.6 succeeds on empty input. In CMD, write: jq -ne 'input | ...'
until_ok() {
    local deadline=$((SECONDS + $1 * ${CV_PATIENCE:-1})) last until_tries=0
    shift
    while ! last=$(trap - DEBUG && "$@" 2>&1 3>&-); do
        if [ $SECONDS -ge $deadline ]; then
            printf 'not in time: %s\nlast output: %s\n' "$*" "$last" >&2
            return 1
        fi
        if ((++until_tries < 10)); then sleep 0.05; else sleep 0.15; fi
    done
}

answer_of() {
    local answer_file=$BATS_RUN_TMPDIR/answer.$BASHPID
    until_ok "$1" keep_answer "${@:2}" && cat "$answer_file"
}

keep_answer() {
    "$@" >"$answer_file"
}

steadily() {
    local steadily_failures=0
    for _ in 1 2 3 4; do
        "$@" || ((++steadily_failures < 2)) || { printf '\nsteadily: failed twice: %s\n' "$*" >&2; return 1; }
    done
}

long_leases() {
    sed 's/^  lease_ms: .*/  lease_ms: 30s/' "$CV_ROOT/tests/system/timers.yaml" >long-leases.yaml
    export CV_TEST_DEFAULTS=$PWD/long-leases.yaml
}

is_listening() { # PORT
    true 2>/dev/null <"/dev/tcp/127.0.0.1/$1"
}

# In turn, from a file that all tests of this machine share: a port stays its test's own while nobody listens there, too.
# Below those that "cv local up" takes (15000 to 31999) and that the kernel gives to outgoing connections (from 32768).
free_port() {
    local file=/tmp/cv-test-port.$UID fd port
    exec {fd}<>"$file"
    flock "$fd"
    read -r port <"$file" || port=$((RANDOM % 5000))
    while :; do
        port=$(((port + 1) % 5000))
        is_listening $((10000 + port)) || break
    done
    echo "$port" >"$file"
    exec {fd}>&-
    echo $((10000 + port))
}

own_root() {
    "$CV_TOOLS/cv-own" "$1"
}

needs_root() {
    [ "$(id -u)" = 0 ] || skip "needs root ($1)"
}

no_fuse() {
    if ! { [ -r /dev/fuse ] && [ -w /dev/fuse ]; }; then echo "no /dev/fuse for $(id -un)"
    elif [ "$(id -u)" = 0 ]; then return
    elif ! [ -u "$(command -v fusermount3)" ]; then echo "no fusermount3 that is set-uid root"
    elif ! [ -e /etc/mtab ]; then echo "fusermount3 needs /etc/mtab, which a bare tree has not"
    fi
}

# Assertions that say what was there instead.
has() {
    case $output in *"$1"*) ;; *)
        printf 'expected: %s\ngot (status %s): %s\n' "$1" "${status:-?}" "$output" >&2
        return 1 ;;
    esac
}

lacks() {
    case $output in *"$1"*)
        printf 'not expected: %s\ngot (status %s): %s\n' "$1" "${status:-?}" "$output" >&2
        return 1 ;;
    esac
}

# The highest feature level that the programs know.
TOP_LEVEL=$(awk '$2 == "META_FEATURE_LEVEL" { print $3 }' "$CV_ROOT/meta/format/meta_format.h")
export TOP_LEVEL

# As metric_at, for the cluster's worker or master.
worker_metric() { metric_of worker "$@"; }
master_metric() { metric_of master "$@"; }
metric_of() { metric_at "$(http_ports "$1" "$CLUSTER/curvine.yaml")" "${@:2}"; }

requests_of() { # DAEMON OPERATION...
    local op names=()
    for op in "${@:2}"; do names+=("curvine_$1_op_seconds_count{op=\"$op\"}"); done
    metric_of "$1" "${names[@]}"
}

http_ports() { # SECTION FILE...
    awk -v section="$1:" '/^[a-z]/ { here = $1 == section } here && $1 == "http_port:" { print $2 }' "${@:2}"
}

# The number in this line of /metrics, or the sum of several. Tests ask thousands of times, and curl starts ten times slower than awk.
metric_at() ( # PORT NAME...
    trap '' PIPE
    { printf 'GET /metrics HTTP/1.0\r\n\r\n' >&0 && awk -v names=" ${*:2} " -v wanted=$(($# - 1)) '
        index(names, " " $1 " ") { sum += $2; last = $2; found++ }
        END { if (found != wanted) exit 1; print wanted == 1 ? last : sprintf("%.0f", sum) }'
    } 2>/dev/null <>"/dev/tcp/127.0.0.1/$1" || unreadable "${*:2} at port $1"
)

# For a helper that cannot read its counter. [ ] and $(( )) ignore the status of a substitution, so it also prints a text that is
# no number, breaks arithmetic, and equals no other reading.
unreadable() { # WHAT
    echo "<cannot read $1, $EPOCHREALTIME>"
    return 1
}

count_lines() { # PATTERN FILE
    grep -cE "$1" "$2" || [ $? = 1 ] || unreadable "$2"
}

# cv of the local cluster in $CLUSTER, as a plain user. It needs root.
as_nobody() {
    chmod a+x "$CLUSTER" "$CLUSTER/run"
    [ -e "$CLUSTER/cv" ] || install -m 755 "$CV_BIN/cv" "$CLUSTER/cv"
    install -m 644 /dev/null "$CLUSTER/empty.yaml"
    setpriv --reuid 65534 --regid 65534 --clear-groups "$CLUSTER/cv" -c "$CLUSTER/empty.yaml" --cluster "unix:$CLUSTER/run/master.sock" "$@"
}
