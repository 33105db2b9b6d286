#!/usr/bin/env bats
# A host with uncommitted appends is silent, and returns after another host has changed the files.
# run-bats: 25 s
load ../lib
load ../own-cluster

export PYTHONPATH=$CV_ROOT/tests/bats PYTHONDONTWRITEBYTECODE=1

returns_late() { # never|before|after: when the master restarts, with regard to the other host's changes
    up --capacity 1GiB
    host a
    host b
    python3 - "$CLUSTER" "$(daemon_of "${started[a]}")" "$(pid_of master)" "$1" 3>&- <<'END'
import contextlib, itertools, os, pathlib, signal, subprocess, sys
from freeze import freeze
cluster, mount, master, when = sys.argv[1:]
os.chdir(cluster)
# A child that is started later would flush the files, and wait for the stopped mount.
shell = subprocess.Popen(["sh"], stdin=subprocess.PIPE)

def restart_if(now):
    if when == now:
        shell.communicate(f"kill -9 {master}; while [ -e /proc/{master}/exe ]; do sleep 0.01; done; cv --dir {cluster} local up".encode())
        assert shell.returncode == 0

changes = [("rb", 0), ("ab", 20), ("ab", 20000), ("wb", 0), ("wb", 100), ("wb", 10000), ("r+b", 20)]
cases = list(itertools.product([0, 100, 10000], [10, 10000], changes))
files, theirs, wrong = [open(f"a/{n}", "ab", buffering=0) for n in range(len(cases))], [], []
for f, (synced, _, _) in zip(files, cases):
    f.write(b"s" * synced)
    os.fsync(f)
for f, (_, unsynced, _) in zip(files, cases):
    f.write(b"u" * unsynced)
try:
    freeze(mount)
    restart_if("before")
    for n, (_, _, (mode, size)) in enumerate(cases):
        with open(f"b/{n}", mode, buffering=0) as f:
            assert not size or f.write(b"B" * size)
            os.fsync(f)
        theirs.append(pathlib.Path(f"b/{n}").read_bytes())
    restart_if("after")
finally:
    os.kill(int(mount), signal.SIGCONT)
for n, (synced, unsynced, (mode, size)) in enumerate(cases):
    is_saved = False
    with contextlib.suppress(OSError), files[n]:
        os.fsync(files[n])
        is_saved = True
    found = pathlib.Path(f"b/{n}").read_bytes()
    is_lost = found.count(b"u") != unsynced and (mode == "rb" or (mode == "ab" and is_saved))
    if found not in (theirs[n], theirs[n] + b"u" * unsynced) or is_lost or (mode == "rb" and not is_saved):
        wrong.append((cases[n], is_saved, [(chr(byte), len(list(run))) for byte, run in itertools.groupby(found)]))
    elif pathlib.Path(f"a/{n}").read_bytes() != found:
        wrong.append((cases[n], "the hosts disagree"))
assert not wrong, "WRONG:\n" + "\n".join(map(str, wrong))
END
}

@test "a late writer destroys nothing that another host has synced" { returns_late never; }
@test "nor if a new leader never knew it" { returns_late before; }
@test "nor if a new leader does not know that it has lost its turn" { returns_late after; }
