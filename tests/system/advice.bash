# Health codes and their advice, on the cluster of replicas.bash.
#
#   raised CODE   wait until cv health has the code; its first problem goes to problem.json
#   mend CODE     that, and type the command that ends its advice
#   obey CODE WORDS CMD...   the same for advice in words: CMD does what they say
#   healthy       wait until cv health has no code

first_of() { { c health --json || true; } | tee /dev/stderr | jq -ne --arg code "$1" '[input[] | select(.code == $code)][0]'; }
raised() { answer_of 40 first_of "$1" >problem.json; }
codes() { { c health --json || true; } | jq -r '[.[].code] | unique | join(" ")'; }
has_codes() { [ "$(codes | tee /dev/stderr)" = "$1" ]; }
healthy() { until_ok 40 eval 'c health | tee /dev/stderr | grep -qx OK'; }

mend() {
    local advice
    raised "$1"
    advice=$(jq -r .action problem.json | sed -n 's/ starts what is down.*//; s/.*[:;] \(cv .*\)/\1/p')
    echo "$1: ${advice:?has no command}"
    eval "$advice" 3>&- 7>&- 8>&-
}

obey() {
    raised "$1"
    jq -r .action problem.json | tee /dev/stderr | grep -F -- "$2"
    "${@:3}"
}

local_cluster() {
    cluster_new
    cluster_start --capacity 256MiB "$@" >exports 2>up.log
}

nodes_of() { c node list --json | jq -r --arg role "$1" ".[] | select(.role == \$role).${2:-node}"; }
