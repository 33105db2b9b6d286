# For the tests of cv health and cv doctor. raised and healthy ask the cluster of masters.bash.
#
#   raised CODE PROBLEM ACTION   wait until cv health has the code, with these words in its problem and its action
#   mend CODE [N]                wait for the code, and type its advice on node N (1)
#   obey CODE WORDS CMD...       the same for advice in words: CMD does what they say
#   healthy                      wait until it has none
#   finds STATE CHECK TEXT       $output, of cv doctor --json, has such a finding, and unless it is ok, what mends it
#   odd_host NAME=VALUE CMD...   become CMD on a host with a wrong clock or a slow disk (tests/support/tools/odd_host.c)

has_code() {
    cvc health --json >health.json || true
    cat health.json
    jq -ne --arg code "$1" --arg problem "$2" --arg action "$3" \
        'any(input[]; .code == $code and (.problem | contains($problem)) and (.action | contains($action)))' health.json
}

raised() {
    until_ok 30 has_code "$@"
}

healthy() {
    until_ok 30 eval 'cvc health >health.txt; cat health.txt; grep -qx OK health.txt'
}

finds() {
    jq -ne --arg state "$1" --arg check "$2" --arg text "$3" 'any(input[]; .state == $state and .check == $check and
        (.found | contains($text)) and ($state == "ok" or (.action | length) > 5))' <<<"$output" >/dev/null ||
        { echo "expected: $*; got: $(jq -c '.[]' <<<"$output")" >&2; false; }
}

odd_host() {
    local library=$BATS_TEST_TMPDIR/odd-$BASHPID.so
    gcc -D_GNU_SOURCE -shared -fPIC -o "$library" "$CV_ROOT/tests/support/tools/odd_host.c"
    exec env LD_PRELOAD="$library" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "$@"
}

# Type the commands in an advice on node N. Its daemons have other ports than the usual ones.
type_advice() { # N TEXT
    local line commands
    mapfile -t commands < <(sed "s/, and look at its log//; s/127.0.0.1:8996\|HOST:PORT.*/127.0.0.1:${jport[$1]}/; s/[:;] /\n/g" <<<"$2" |
        grep -E '^(cv|systemctl|runuser)[ -]')
    [ ${#commands[@]} -gt 0 ]
    for line in "${commands[@]}"; do
        echo "node$1# $line"
        case $line in
        "systemctl start cv-master") start_master_of "$1" ;;
        "systemctl start cv-journal") start_journal_of "$1" ;;
        "systemctl "*"start cv-worker")
            [ -z "${started[w]:-}" ] || stop w
            start w cv-worker --config "n$1/node.yaml"
            ;;
        "cv raft add"* | "cv raft replace"*) until_ok 30 type_it "$1" "$line --clients 127.0.0.1:${mport[$1]}" ;;
        "cv "*) eval "$line" ;;
        *) type_it "$1" "$line" ;;
        esac
    done
}

advice_for() { jq -r --arg code "$1" '[.[] | select(.code == $code)][0].action' health.json | sed 's/ --config [^ ;]*//g'; }

mend() {
    raised "$1" "" ""
    CURVINE_CONFIG=$PWD/n1/node.yaml type_advice "${2:-1}" "$(advice_for "$1")"
}

obey() {
    raised "$1" "" "$2"
    "${@:3}"
}
