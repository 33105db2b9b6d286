"""closers.py fs|rw: programs that close a file in each way, below m. The directory "store" must get only finished versions."""
import mmap
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Callable, Optional

WAITS = sys.argv[1] == "rw"
OLD, HALF = b"old", b"h" * 8192
WHOLE = 2 * HALF
Path("half").write_bytes(HALF)


def stored(path: str) -> bytes:
    return Path("store", Path(path).name).read_bytes()


def until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.time() + 60
    while not condition():
        assert time.time() < deadline, what
        time.sleep(0.02)


def keeps(path: str, content: bytes = OLD) -> None:
    """A later file has arrived, so this one had its turn."""
    Path(path + ".later").write_bytes(b"x")
    until(Path("store", Path(path).name + ".later").exists, path)
    assert stored(path) == content, f"wrong bytes: {path} has {len(stored(path))} before its close"


def gets(path: str, content: bytes = WHOLE, at_once: bool = WAITS) -> None:
    if not at_once:
        until(lambda: stored(path) == content, f"{path} has not arrived")
    assert stored(path) == content, f"{path} has {len(stored(path))} bytes after its close"


def shell(path: str, script: str, meanwhile: bytes, end: Optional[int] = None) -> None:
    """The script calls `pause` half way."""
    pause = "exec 8<&0 9>&1; pause() { (echo >&9; read -r _ <&8); }; "
    with subprocess.Popen(["bash", "-c", pause + script, path], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
        assert p.stdout and p.stdout.readline()
        keeps(path, meanwhile)
        if end:
            p.send_signal(end)
        p.communicate(None if end else b"\n")


def redirection(path: str) -> None:
    shell(path, '(pause; cat half half) | cat >"$0"', OLD)
    gets(path)


def dd(path: str) -> None:
    shell(path, '(cat half; pause; cat half) | dd of="$0" status=none', OLD)
    gets(path)


def group(path: str) -> None:
    shell(path, '{ cat half; pause; cat half; } >"$0"', HALF if WAITS else OLD)
    gets(path)


def echoes(path: str) -> None:
    shell(path, 'exec 3>"$0"; echo a >&3; pause; echo b >&3', b"a\n" if WAITS else OLD)
    gets(path, b"a\nb\n")


def killed(path: str) -> None:
    program = 'import sys; f = open(sys.argv[1], "wb", 0); f.write(b"log"); print(flush=True); input()'
    shell(path, f"exec python3 -c '{program}' \"$0\"", OLD, signal.SIGKILL)
    gets(path, b"log", at_once=False)


def popen(path: str) -> None:
    with open(path, "wb") as f:
        child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=f)
    keeps(path)
    child.communicate(WHOLE)
    gets(path)


def child_runs(path: str) -> None:
    with open(path, "wb", 0) as f:
        writer = threading.Thread(target=f.write, args=(HALF,))
        writer.start()
        writer.join()
        subprocess.run(["true"], check=True)
        keeps(path)
        f.write(HALF)
    gets(path)


def child_stays(path: str) -> None:
    with open(path, "wb", 0) as f:
        f.write(WHOLE)
        child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[f.fileno()])
        closer = threading.Thread(target=f.close)
        closer.start()
        closer.join()
    if WAITS:
        gets(path)
    child.communicate()
    gets(path)


def mapping(path: str) -> None:
    with open(path, "w+b") as f:
        f.truncate(len(WHOLE))
        pages = mmap.mmap(f.fileno(), 0)
    pages[:len(HALF)] = HALF
    keeps(path)
    pages[len(HALF):] = HALF
    pages.close()
    gets(path, at_once=False)


def synced(path: str) -> None:
    with open(path, "r+b", 0) as f:
        f.write(WHOLE)
        os.fsync(f.fileno())
        keeps(path)
    gets(path)


def emptied(path: str) -> None:
    open(path, "wb").close()
    gets(path, b"", at_once=False)


def cut_by_handle(path: str) -> None:
    with open(path, "r+b") as f:
        f.truncate(1)
    gets(path, OLD[:1], at_once=False)


def cut_by_path(path: str) -> None:
    os.truncate(path, 1)
    gets(path, OLD[:1], at_once=False)


PROGRAMS = [redirection, dd, group, echoes, killed, popen, child_runs, child_stays, mapping, synced, emptied,
            cut_by_handle, cut_by_path]
for each in PROGRAMS:
    Path("store", each.__name__).write_bytes(OLD)
subprocess.run(["cv", "--dir", "c", "refresh", ":/s"], check=True)
for each in PROGRAMS:
    if not os.fork():
        each("m/" + each.__name__)
        sys.exit()
sys.exit(any([os.wait()[1] for _ in PROGRAMS]))
