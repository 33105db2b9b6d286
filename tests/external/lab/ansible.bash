# Ansible on the hosts of a lab, with the collection installed as its README says. `load lab`, then `load ansible`.
#
#   ansible_begin HOST...     setup_file: boot the hosts, start a bucket "lab" with the files of docs/, put its keys into a vault
#   inventory GROUP=H,H...    write the inventory
#   play NAME [OPTION...]     run a playbook of the collection; its output is in $output, and must not show a secret
#   changed                   how many tasks of that run changed something
#   nodes ROLE                the addresses of the nodes that are well

: "${LAB_RELEASE:=bookworm}"
SITE=$BATS_FILE_TMPDIR/site
PACKAGES=$LAB_SOURCE/build/deb-$LAB_RELEASE
OLD=$BATS_FILE_TMPDIR/old
export LAB_TREE=managed ANSIBLE_HOME=$SITE/home ANSIBLE_CONFIG=$SITE/ansible.cfg

ansible_begin() {
    lab_begin "${@/%/=$LAB_RELEASE}"
    [ ! -s "$BATS_FILE_TMPDIR/missing" ] || return 0
    lab_s3 lab
    mkdir -p "$SITE/group_vars/all"
    cp -r "$LAB_SOURCE/docs" "$SITE/docs"
    lab_s3_tree lab "$SITE/docs" docs/
    echo "$RANDOM$RANDOM" > "$SITE/password"
    cat > "$ANSIBLE_CONFIG" <<-END
	[defaults]
	inventory = $SITE/hosts
	vault_password_file = $SITE/password
	forks = 8
	timeout = 120
	remote_user = root
	remote_tmp = /root/.ansible/tmp
	interpreter_python = /usr/bin/python3
	internal_poll_interval = 0.05
	display_skipped_hosts = false
	[ssh_connection]
	ssh_executable = $LAB_SOURCE/tests/external/lab/ssh
	pipelining = true
	transfer_method = piped
	END
    cat > "$SITE/group_vars/all/curvine.yml" <<-END
	curvine_package_dir: $PACKAGES
	curvine_timeout: 120
	curvine_worker_dirs: ["[SSD:2GiB]/srv/disk1/curvine"]
	curvine_buckets:
	  - {path: /scratch, mode: scratch}
	  - path: /data
	    uri: s3://lab
	    params: {endpoint: "$S3_ENDPOINT", region: $S3_REGION, max_staleness: "{{ staleness | default('60s') }}"}
	    secrets: {access_key: "{{ vault_access_key }}", secret_key: "{{ vault_secret_key }}"}
	curvine_mounts: [{path: /mnt/data, source: /data, options: {http_port: 9005}}, {path: /mnt/my-scratch, source: /scratch}]
	END
    printf 'vault_access_key: %s\nvault_secret_key: %s\n' "$S3_ACCESS" "$S3_SECRET" |
        ansible-vault encrypt --output "$SITE/group_vars/all/vault.yml"
    ansible-galaxy collection install --offline "$LAB_SOURCE/ansible" < /dev/null
}

# Today's packages with the programs of a release, under a lower version, in $OLD.
pack_release() { # COMMIT
    local bin package program version
    bin=$("$LAB_SOURCE/tests/compat/build-release" "$1" 3>&-)
    mkdir "$OLD"
    for package in "$PACKAGES"/curvine-{common,journal,master,worker,gateway,client}_*.deb; do
        version=$(dpkg-deb --field "$package" Version)
        dpkg-deb --raw-extract "$package" "$OLD/tree"
        for program in "$OLD"/tree/usr/bin/cv*; do
            [ ! -f "$program" ] || strip -o "$program" "$bin/${program##*/}"
        done
        sed -i "s/ $version/&~old/g" "$OLD/tree/DEBIAN/control"
        dpkg-deb -Znone --build "$OLD/tree" "$OLD"
        rm -r "$OLD/tree"
    done
}

inventory() {
    local group
    for group in "$@"; do printf '[%s]\n%s\n' "${group%=*}" "$(tr , '\n' <<< "${group#*=}")"; done > "$SITE/hosts"
}

play() {
    local status=0
    output=$(ansible-playbook "curvine.cluster.$1" "${@:2}" 2>&1 < /dev/null 3>&-) || status=$?
    tail -n 60 <<< "$output"
    [[ $output != *"$S3_SECRET"* ]] || { echo "the output shows the secret key"; return 99; }
    return $status
}

changed() { grep -o ' changed=[0-9]*' <<< "$output" | awk -F= '{ n += $2 } END { print NR ? n : "no recap" }'; }

nodes() {
    lab_run client cv node list --json |
        jq -r --arg role "$1" '[.[] | select(.role == $role and (.state | test("^(up|leading|following)$"))).address] | sort | join(" ")'
}

cluster_id() { lab_run client cv cluster status --json | jq -er .cluster; }
bucket_is_mounted() { lab_run client cat /mnt/data/docs/operating/install.md | cmp - "$SITE/docs/operating/install.md"; }

# fio writes, syncs and verifies in rounds, each in new files, until fio_stop. Any error ends it.
fio_start() {
    lab_sh client 'rm -f stop; : > rounds; systemd-run -q --unit verify --working-directory /root sh -ec "$1"' '
        until [ -e stop ]; do
            fio --name=load --directory=/mnt/my-scratch --nrfiles=6 --size=12m --bs=64k --rw=randwrite --rate=2m --fsync=16 \
                --verify=crc32c --verify_fatal=1 --direct=1 --unlink=1 --output=fio.log
            echo >> rounds
        done'
    lab_until 60 lab_sh client 'test -s rounds'
}

fio_stop() {
    lab_sh client 'systemctl is-active verify; touch stop'
    lab_until 120 lab_sh client '! systemctl is-active verify'
    lab_sh client 'cat fio.log; ! systemctl is-failed verify'
    echo "# fio verified $(lab_sh client 'wc -l < rounds') rounds without an error" >&3
}

# Without the mount's caches.
stored_is_whole() { lab_sh client 'rm -rf copy; cv fs get -r :/scratch/stored copy; diff -r stored copy'; }
