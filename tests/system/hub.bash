# A mock of the Hugging Face Hub (tests/support/tools/mock-hub): `load hub` after `load lib`. Give every store "${hub_params[@]}".
#
#   hub_start                  it serves the directory hub, at $hub_endpoint; its log is hub.log
#   hub_commit REPOSITORY N    print the directory of a new commit of models/ORG/NAME, to which main moves. commit_of N is its name
#   hub_model REPOSITORY N SIZE   such a commit with five files, one of them weights of this size
#   hub_count PATTERN          so many lines of its log match
#   hub_sent NAME              the bytes that it has sent of files with this name

hub_start() {
    unset HF_TOKEN HF_ENDPOINT HF_HUB_CACHE HF_HUB_OFFLINE
    local port
    port=$(free_port)
    mkdir -p hub
    hub_endpoint=http://127.0.0.1:$port
    # shellcheck disable=SC2034
    hub_params=(--param "endpoint=$hub_endpoint")
    start hub "$CV_ROOT/tests/support/tools/mock-hub" "$PWD/hub" "$port" "$(free_port)"
    until_ok 20 is_listening "$port"
}

commit_of() {
    printf '%040d\n' "$1"
}

hub_commit() {
    mkdir -p "hub/$1/refs" "hub/$1/$(commit_of "$2")"
    commit_of "$2" >"hub/$1/refs/.next"
    mv "hub/$1/refs/.next" "hub/$1/refs/main"
    echo "hub/$1/$(commit_of "$2")"
}

hub_model() {
    local dir
    dir=hub/$1/$(commit_of "$2")
    mkdir -p "$dir/sub dir/deep"
    echo "{\"version\": $2}" | tee "$dir/config.json" "$dir/sub dir/deep/a+b%.txt" >"$dir/tokenizer.json"
    : >"$dir/.empty"
    head -c "$3" /dev/urandom >"$dir/model.safetensors"
    hub_commit "$1" "$2"
}

hub_count() {
    count_lines "$1" hub.log
}

hub_sent() {
    awk -v name="/$1\$" '$1 == "sent" && $2 ~ name { sum += $4 } END { print sum + 0 }' hub.log || unreadable hub.log
}
