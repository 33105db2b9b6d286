#!/usr/bin/env bats
# Closing an open cluster while it works, TLS and certificates, and where the keys of buckets lie.
# run-bats: 45 s, long
load ../lib
load ../masters
load ../keys
load ../health
load ../s3

setup_file() {
    s3_install
}

access_is() {
    cvc cluster status --json | jq -ne "input.access == \"$1\""
}

# Says hello as the releases without keys do, prints the answer's error and words, and stays while the master lets it.
old_client() {
    exec python3 - "$1" <<-'END'
	import socket, struct, sys
	def crc(data):
	    c = 0xFFFFFFFF
	    for b in data:
	        c ^= b
	        for _ in range(8):
	            c = c >> 1 ^ (0x82F63B78 if c & 1 else 0)
	    return c ^ 0xFFFFFFFF
	def text(s):
	    return struct.pack("<I", len(s)) + s
	body = struct.pack("<HHBQ", 1, 1, 1, 0) + text(b"") + struct.pack("<IQ", 0, 0) + text(b"old-trainer") + text(b"gpu7")
	head = struct.pack("<IBBHQIIIIQI", 0x31465643, 1, 0, 1, 0, len(body), 0, 0, 0, 0, crc(body))
	s = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
	s.sendall(head + struct.pack("<I", crc(head)) + body)
	answer = s.recv(4096)
	print("error", struct.unpack_from("<I", answer, 24)[0], answer[48:], flush=True)
	s.recv(1)
	END
}

write_and_compare() {
    local i=0
    while [ ! -e enough ]; do
        mkdir -p "mnt.mnt/$((++i % 7))" && cp data "mnt.mnt/$((i % 7))/f" && sync "mnt.mnt/$((i % 7))/f" &&
            dd if="mnt.mnt/$((i % 7))/f" iflag=direct bs=1M status=none | cmp - data || return 1
        echo $i >>rounds
        sleep 0.05
    done
}

more_rounds() {
    local before
    before=$(wc -l <rounds)
    until_ok 30 eval "[ \$(wc -l <rounds) -ge $((before + 3)) ]"
}

@test "an open cluster says so, names who would be locked out, and closes and encrypts under load" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    found 3
    until_ok 20 cvc cluster status
    run -0 cvc cluster status
    has "no key is needed"
    access_is open
    mkdir mnt.mnt host
    cp client.yaml host
    start mnt cv-fuse -c host/client.yaml -s fuse.http_port=0 :/ "$PWD/mnt.mnt"
    until_ok 20 grep -q ': ready$' mnt.log
    head -c 3M /dev/urandom >data
    touch rounds
    start load write_and_compare
    start old old_client "${mport[$(leads)]}"
    until_ok 20 grep 'error 0' old.log

    run -1 cvc auth close --dry-run
    [ ! -e n1/cluster.key ]
    run -1 cvc --timeout 6s auth close
    has "has no cluster key"
    has "copy cluster.key"
    access_is open
    cp -p n1/cluster.key n2
    cp -p n1/cluster.key n3
    until_ok 30 eval 'cvc auth close -n --json | jq -ne "input.locked_out | map(.program) | sort == [\"cv-fuse\", \"old-trainer\"]"'
    run -1 cvc auth close -n
    has gpu7
    has "is too old for keys"
    cvc auth add hosts --file host/client.key
    stop old
    cvc auth close
    access_is closed
    more_rounds
    run -1 cv -c client.yaml fs ls :/
    (old_client "${mport[1]}") | grep 'error 1033.*the cluster is closed: upgrade'

    cvc auth close --tls
    access_is tls
    more_rounds
    until_ok 20 eval "(old_client ${mport[2]}) | grep 'requires TLS'"
    audited '.result == "CV_TLS_NEEDED" and .host == "gpu7"'
    kill_node "$(leads)"
    more_rounds
    touch enough
    wait "${started[load]}"
    run ! grep 'has ended at the master' mnt.log

    # A node knows that the cluster is closed before any leader tells it.
    for n in 1 2 3; do [ -z "${started[j$n]:-}" ] || kill_node $n; done
    start_node 2
    until_ok 20 eval "(old_client ${mport[2]}) | grep 'requires TLS'"
    start_node 1
    start_node 3
    until_ok 30 cvc auth open
    until_ok 20 cv -c client.yaml fs ls :/
}

@test "a journal without the cluster key gets no vote and no entry" {
    found 3 --closed
    stop_node 3
    rm -f n3/cluster.key n3/journal/access
    cv -c n3/node.yaml auth init
    start_journal_of 3
    until_ok 20 grep 'the key is of another cluster' j3.log
    audited '.result == "CV_KEY_FOREIGN" and (.about | test("cv-journal at the journal"))'
    until_ok 20 cvc fs mkdir :/without
    until_ok 20 eval 'cvc health | grep -E "JOURNAL_(DOWN|NOT_VOTING)"'
    cp -p n1/cluster.key n3
    start_master_of 3
    until_ok 30 cvc cluster status
}

sign() { # NAME DAYS ADDRESS
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -days "$2" -CA ca.pem -CAkey ca.private \
        -addext "subjectAltName=IP:$3" -addext basicConstraints=CA:false -keyout - -out - >"$1.new" 2>/dev/null
    mv "$1.new" "$1"
}

@test "clients check the certificates of a site, which daemons take up without a restart" {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -days 900 -keyout ca.private -out ca.pem 2>/dev/null
    found 1 --tls
    cvc auth add hosts --file hosts.key
    run -1 as hosts --set cluster.tls_ca=ca.pem fs ls :/
    has "self-signed certificate"
    sed -i "s|^cluster:|&\n  tls_cert: $PWD/node.pem|" n1/node.yaml
    stop m1
    stop worker
    run -2 cv-master -c n1/node.yaml
    has "certificate '$PWD/node.pem'"
    sign node.pem 365 127.0.0.9
    start_master_of 1
    start worker cv-worker -c n1/node.yaml
    until_ok 20 eval 'as hosts --set cluster.tls_ca=ca.pem fs ls :/ 2>&1 | grep "IP address mismatch"'
    sign node.pem 365 127.0.0.1
    head -c 3M /dev/urandom >data
    until_ok 20 as hosts --set cluster.tls_ca=ca.pem fs put data :/data
    echo spoiled >node.pem
    until_ok 20 grep "certificate '$PWD/node.pem'" m1.log
    as hosts --set cluster.tls_ca=ca.pem fs cat :/data | cmp - data

    # Its life lies in the past.
    mkdir ca
    touch ca/index
    printf '[ca]\ndefault_ca=d\n[d]\ndatabase=ca/index\nnew_certs_dir=ca\nrand_serial=yes\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n' >ca/conf
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout old.private -out old.request 2>/dev/null
    openssl ca -batch -notext -config ca/conf -cert ca.pem -keyfile ca.private -in old.request -out old.pem \
        -startdate "$(date -ud '-300 days' +%Y%m%d%H%M%SZ)" -enddate "$(date -ud '+10 days' +%Y%m%d%H%M%SZ)"
    cat old.pem old.private >node.pem
    raised CERTIFICATE_EXPIRES "about to expire" cluster.tls_cert
    obey CERTIFICATE_EXPIRES cluster.tls_cert sign node.pem 365 127.0.0.1
    until_ok 20 cvc health
}

@test "the keys of buckets are encrypted in a closed cluster, in its backups and in jobs" {
    found 1 --closed
    s3_start data copies
    echo content >one
    s3_put data one one
    cvc mount s3://data :/data "${s3_params[@]}"
    cvc fs cat :/data/one | cmp - one
    cvc copy --detach :/data s3://copies "${s3_params[@]}"
    until_ok 30 eval 's3_get copies one | cmp - one'
    cvc backup backup
    cvc support report.tar.gz
    mkdir report
    tar -C report -xf report.tar.gz
    grep -rq 'sealed:' backup
    run ! grep -r -e "$s3_secret" -e "$(sed -n 's/^CV.*://p' n1/cluster.key)" n1/master n1/journal n1/worker backup report m1.log j1.log worker.log
    for daemon in m1 j1 worker; do [ "$(cat "/proc/${started[$daemon]}/coredump_filter")" = 00000000 ]; done

    # Another cluster key: add it, seal again, and take the old one away.
    cvc auth add hosts --file hosts.key
    cvc auth init --add
    cvc auth rotate hosts --file hosts.key
    cvc auth close
    sed -i 3d n1/cluster.key
    stop m1
    stop worker
    s3_put data two one
    start_master_of 1
    start worker cv-worker -c n1/node.yaml
    until_ok 30 eval 'as hosts sync :/data && as hosts fs cat :/data/two | cmp - one'

    rm n1/cluster.key
    cvc auth init --closed
    stop m1
    start_master_of 1
    until_ok 30 eval 'cvc sync :/data; cvc mount | grep "is sealed with the cluster key"'
    cvc mount update :/data "${s3_params[@]}"
    until_ok 20 cvc sync :/data
}

@test "closing encrypts the keys of buckets that were attached before" {
    found 1
    s3_start data
    s3_put data one client.yaml
    cvc mount s3://data :/data "${s3_params[@]}"
    cvc auth close
    cvc fs cat :/data/one | cmp - client.yaml
    grep -rq 'sealed:' n1/journal
}

@test "closing makes the cluster key on a master whose directory has a long name" {
    local long
    long=$PWD/n1/$(printf %0100d 0)
    found 1
    stop m1
    mv n1/master "$long"
    sed -i "s|$PWD/n1/master|$long|" n1/node.yaml
    start_master_of 1
    until_ok 30 access_is open
    cvc auth close --force
    [ -s n1/cluster.key ]
    access_is closed
}

@test "file:// reaches only the directories that the configuration allows" {
    found 1 --closed
    mkdir -p allowed/store allowed-not
    ln -s ../n1 allowed/link
    cvc fs mkdir :/t
    cvc auth add part --role admin --subtree :/t --file part.key
    run -1 as part mount "file://$PWD/allowed/store" :/t/s
    has CV_KEY_TOO_WEAK
    stop m1
    start m1 cv-master -c n1/node.yaml -s "cluster.file_stores=$PWD/allowed"
    until_ok 20 cvc mount "file://$PWD/allowed/store" :/theirs
    for dir in allowed-not allowed/link allowed/../n1; do
        run ! cvc mount "file://$PWD/$dir" :/x
    done
    run -1 cvc mount "file://$PWD/allowed/link" :/x
    has "cluster.file_stores"
    as part mount "file://$PWD/allowed/store" :/t/s
    as part mount update :/t/s --param max_staleness=1h
    run -1 as part mount "file://$PWD/allowed/store" :/elsewhere
    run -1 as part umount -y :/theirs
    run -1 as part auth list
    as part umount -y :/t/s
}
