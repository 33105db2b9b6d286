#!/usr/bin/env bats
# Cases of the Ansible collection that the hosts of tests/external/lab do not meet.
# run-bats: 8 s
load ../lib

COMMON=$CV_ROOT/ansible/roles/common

@test "one client's bad link does not stop a rolling restart, but a sick host or bucket does" {
    command -v ansible >/dev/null || skip "needs ansible"
    mkdir -p ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    run -0 /usr/bin/python3 - "$COMMON/defaults/main.yml" "$CV_ROOT/cli/cluster/health.def" <<'END'
import re, sys, types, yaml
from ansible_collections.curvine.cluster.plugins.module_utils import gate
ignore = yaml.safe_load(open(sys.argv[1]))["curvine_health_ignore"]
for code, state in re.findall(r"^HEALTH\((\w+), (\w+)", open(sys.argv[2]).read(), re.M):
    host = types.SimpleNamespace(cv=lambda *words: [dict(code=code, state=state, problem="", action="")])
    try:
        gate.check_health(host, ignore)
        print(code, "passes")
    except gate.Failed:
        print(code, "stops")
END
    for code in LINK_TROUBLE LISTING_SLOW OPEN_TO_NETWORK; do has "$code passes"; done
    for code in {MASTER,JOURNAL}_DISK_SLOW WORKER_{FAILING,SLOW,NO_BUCKET} BUCKET_READS_FAIL; do has "$code stops"; done
}

@test "purge removes the links of our units that rpm leaves, and no others" {
    command -v ansible >/dev/null || skip "needs ansible"
    local wants=etc/systemd/system/multi-user.target.wants
    mkdir -p $wants
    for unit in curvine.target 'cv-fuse@srv-my\x2ddata.service' other.service; do ln -s removed "$wants/$unit"; done
    sed -n "s| /| $PWD/|; /^- name: Remove the configuration/,\$p" "$COMMON/tasks/purge.yml" >tasks.yml
    echo '- {hosts: localhost, gather_facts: false, tasks: [import_tasks: tasks.yml]}' >play.yml
    ANSIBLE_HOME=$PWD/home ANSIBLE_PIPELINING=1 ansible-playbook -e "_curvine_package_cache=$PWD/packages" play.yml \
        </dev/null >play.log 2>&1 3>&- || { cat play.log; false; }
    [ "$(ls $wants)" = other.service ]
}

@test "the module for buckets knows an attachment by the name of its mode" {
    command -v ansible >/dev/null || skip "needs ansible"
    mkdir -p ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    /usr/bin/python3 - <<'END'
from ansible_collections.curvine.cluster.plugins.modules.bucket import has_mode
for shown, expected in {"cache, read-only": "read-only cache", "cache, frozen, read-only": "read-only cache", "cache": "rw cache",
                        "fs": "fs", "scratch": "scratch"}.items():
    assert [mode for mode in ("read-only", "rw", "fs", "scratch", "cache") if has_mode(shown, mode)] == expected.split(), shown
END
}
