#!/usr/bin/env bats
# The table of who may do what, on a cluster that the playbook has made with its defaults.

bats_require_minimum_version 1.5.0
load lab
load ansible
load ../../system/hub
load ../../system/who-may

CV_ROOT=$LAB_SOURCE

setup_file() { LAB_ALSO=curl ansible_begin a stranger; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

cv() { lab_run a cv "$@"; }

run_as() {
    case $1 in
    stranger) lab_run "$@" ;;
    *) lab_run a runuser -u "$1" -- env -C / "${@:2}" ;;
    esac
}

@test "the playbook attaches a private bucket and a Hub" {
    cd "$BATS_FILE_TMPDIR"
    mkdir bucket
    { echo salaries; seq 100000; } > bucket/hr.csv
    lab_s3_tree lab "$PWD/bucket"
    hub_model models/org/m 1 1
    hub=$(lab_address lab 9100)
    lab_in setsid "$CV_ROOT/tests/support/tools/mock-hub" "$PWD/hub" 9100 9101 "${hub%:*}" &> hub.log 3>&- &
    lab_until 20 lab_in curl -s --noproxy '*' "http://$hub"
    cat > "$SITE/group_vars/all/curvine.yml" <<-END
	curvine_package_dir: $PACKAGES
	curvine_buckets:
	  - path: /data
	    uri: s3://lab
	    flags: [--rw]
	    params: {endpoint: "$S3_ENDPOINT", region: $S3_REGION}
	    secrets: {access_key: "{{ vault_access_key }}", secret_key: "{{ vault_secret_key }}"}
	  - {path: /hub, uri: "hf://", params: {endpoint: "http://$hub"}}
	END
    inventory masters=a workers=a gateways=a
    play site
}

@test "each caller can do what the manual says" {
    lab_packages stranger
    lab_sh stranger 'apt-get install -qq ./packages/curvine-common_*.deb ./packages/curvine-client_*.deb > apt.log
        echo "cluster: {masters: [a:8995]}" > /etc/curvine/curvine.yaml'
    run -1 lab_run stranger cv fs ls :/
    [[ $output == *CV_KEY_NEEDED* ]]
    for host in a stranger; do
        lab_sh $host 'apt-get install -qq curl > apt.log'
        lab_put $host /usr/local/bin "$CV_ROOT/build/tools/cv-rights"
    done
    # A host's /dev/fuse is the machine's, which may be closed to other accounts.
    lab_sh a 'useradd -m guest; useradd -m -G curvine-users member; mknod -m 666 /dev/fuse-for-all c 10 229; mount --bind /dev/fuse-for-all /dev/fuse'
    GATEWAY=127.0.0.1:9900 WORKER=127.0.0.1:8997 WORKER_SOCKET=/run/curvine/worker.sock HTTP=$(echo 127.0.0.1:900{1,2,4,6})
    PUBLIC_HOST=a BUCKET_SECRET=$S3_SECRET
    compare_table '/role admin/ s/rlw | - /- | - /' # the gateway's own key cannot act for an administrator
}
