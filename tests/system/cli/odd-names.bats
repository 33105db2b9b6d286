#!/usr/bin/env bats
# Names stay text on the terminal, in logs, and in the commands that cv advises.
# run-bats: 6 s
load ../lib
load ../replicas
load ../advice

ODD=$'a\e[2J\r\nforged\xe2\x80\xae\'$(touch ran)'

@test "advice can be typed as it is printed" {
    local_cluster
    names=('a $(touch ran)' "it's; touch ran" 'x cv load --dir `touch ran`' "$ODD")
    mkdir store
    for name in "${names[@]}"; do head -c 100K /dev/urandom >"store/$name"; done
    c mount "file://$PWD/store" :/data
    for name in "${names[@]}"; do
        bash -c "$(c why ":/data/$name" --json | jq -r .action)"
        [[ $(c why ":/data/$name" --json | jq -r .action) != *load* ]]
    done
    c fs mkdir ":/$ODD"
    c quota set ":/$ODD" --files 1
    c fs touch ":/$ODD/f"
    mend QUOTA_FULL
    c fs touch ":/$ODD/g"
    [ ! -e ran ]
}

@test "errors, tables and logs escape names" {
    local_cluster
    c fs touch ":/$ODD"
    for command in "fs "{cat,rm,stat,ls,du,blocks,mkdir} "fs head :/x" why load refresh fsck umount "mount update" \
        "quota remove" "trash restore" "sync flush" "node drain" restore "config check" ""; do
        # shellcheck disable=SC2086
        c $command ":/no/$ODD" >>said 2>&1 || true
    done
    run ! c mount "file://$PWD/$ODD" :/data
    echo "$output" >>said
    c fs ls -l :/ >>said
    [ "$(grep -cF 'a\x1b[2J' said)" -ge 18 ]
    run -1 grep -aE $'\e|\r|^forged|\xe2\x80\xae' said "$CLUSTER"/log/*.log
}

@test "health shows the path of a quota only to administrators" {
    [ "$(id -u)" = 0 ] || skip "needs root"
    local_cluster
    chmod 755 "$CLUSTER" "$CLUSTER/run"
    cp "$(command -v cv)" "$CLUSTER/cv"
    c fs mkdir -p :/private/secret
    c fs chmod 700 :/private
    c quota set :/private/secret --files 1
    c fs touch :/private/secret/f
    raised QUOTA_FULL
    grep secret problem.json
    run -0 setpriv --reuid 2002 --regid 2002 --clear-groups "$CLUSTER/cv" --config "$CLUSTER/curvine.yaml" health
    has QUOTA_FULL
    [[ $output != *secret* ]]
}

@test "a store's error stays text and need not end, and a manifest's lines have a limit" {
    local_cluster
    cat >store.py <<'END'
import http.server, pathlib
class Store(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if self.path.startswith("/site") else 403)
        self.end_headers()
        if self.path.startswith("/site"):
            self.wfile.write(b"x" * 20000)
            return
        self.wfile.write(b"<Error><Code>AccessDenied</Code><Message>no\x1b[2J\nforged</Message></Error>")
        while True:
            self.wfile.write(b" " * 4096)
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Store)
pathlib.Path("port").write_text(str(server.server_port))
server.serve_forever()
END
    start store python3 store.py
    until_ok 20 test -s port
    url=http://127.0.0.1:$(<port)
    run -1 c mount s3://one :/one -p "endpoint=$url" -p region=test -p access_key=a -p secret_key=secret-of-test
    has 'no\x1b[2J'
    run -1 grep -aE $'\e|^forged' - "$CLUSTER"/log/*.log <<<"$output"
    run -1 c mount "$url/site" :/site -p manifest=list
    has "more than 16 KiB"
}
