# SPDX-License-Identifier: Apache-2.0
"""When a file of fsspec gets its name: after failures, in handlers, in transactions, and at exit."""
import gzip
import threading
from collections.abc import Callable
from typing import Any

import fsspec
import pandas
import pytest

Way = Callable[[Any, str], Any]
WAYS: dict[str, Way] = {
    "binary": lambda fs, path: fs.open(path, "wb"),
    "text": lambda fs, path: fs.open(path, "w"),
    "gzip": lambda fs, path: fs.open(path, "wb", compression="gzip"),
    "text in xz": lambda fs, path: fs.open(path, "wt", compression="xz"),
    "zip": lambda fs, path: fs.open(path, "wb", compression="zip"),
    "fsspec.open": lambda fs, path: fsspec.open(f"cv:/{path}", "wb"),
    "fsspec.open of text in gzip": lambda fs, path: fsspec.open(f"cv:/{path}", "wt", compression="gzip"),
    "open_files": lambda fs, path: fsspec.open_files([f"cv:/{path}"], "wb"),
}


def write(file: Any) -> None:
    file = file[0] if isinstance(file, list) else file
    file.write("new" if hasattr(file, "encoding") else b"new")


@pytest.mark.parametrize("way", WAYS.values(), ids=WAYS)
def test_a_failed_write_leaves_no_fragment(home: str, cvfs: Any, way: Way) -> None:
    cvfs.pipe(f"{home}/old", b"good")
    for name in "old", "new":
        with pytest.raises(KeyError), way(cvfs, f"{home}/{name}") as file:
            write(file)
            raise KeyError
        del file
    assert cvfs.cat(f"{home}/*") == {f"{home}/old": b"good"}
    try:
        raise KeyError
    except KeyError:  # as for a checkpoint after a failure
        with way(cvfs, f"{home}/old") as file:
            write(file)
    assert cvfs.cat(f"{home}/old") not in (b"good", b"")


@pytest.mark.parametrize("cache", ["simplecache", "filecache"])
@pytest.mark.parametrize("way", ["fsspec.open", "text in gzip", "open_files", "fs.open"])
def test_a_failed_write_through_a_cache_keeps_the_old_file(home: str, cvfs: Any, caplog: Any, cache: str, way: str) -> None:
    def opened(name: str) -> Any:
        url = f"{cache}::cv:/{home}/{name}"
        if way == "fs.open":
            fs, path = fsspec.url_to_fs(url)
            return fs.open(path, "wb")
        return (fsspec.open_files([url], "wb") if way == "open_files" else fsspec.open(url, "wb") if way == "fsspec.open" else
                fsspec.open(url, "wt", compression="gzip"))

    cvfs.pipe(f"{home}/old", b"good")
    with pytest.raises(KeyError), opened("old") as file:
        write(file)
        raise KeyError
    with fsspec.open(f"{cache}::cv:/{home}/old") as file:
        assert file.read() == cvfs.cat(f"{home}/old") == b"good"
    assert "old is not replaced" in caplog.text
    with opened("old") as file:
        write(file)
    assert cvfs.cat(f"{home}/old") not in (b"good", b"")


def test_a_handler_saves_by_put_and_learns_that_a_cache_cannot_replace(home: str, cvfs: Any, python: Any, tmp_path: Any) -> None:
    cvfs.pipe({f"{home}/put": b"old", f"{home}/cached": b"old"})
    (tmp_path / "put").write_bytes(b"new")
    child = python("""if True:
        import fsspec, sys
        try:
            sys.exit(0)
        finally:
            fsspec.filesystem("cv").put([sys.argv[2]], [sys.argv[1] + "/put"])
            for name in "new", "cached":
                with fsspec.open(f"simplecache::cv:/{sys.argv[1]}/{name}", "wb") as file:
                    file.write(b"new")
        """, home, tmp_path / "put")
    assert child.returncode == 1 and "open it without simplecache::" in child.stderr
    assert cvfs.cat(f"{home}/*") == {f"{home}/put": b"new", f"{home}/new": b"new", f"{home}/cached": b"old"}


@pytest.mark.parametrize("mode, data", [("wb", b"new"), ("w", "new")])
def test_a_dropped_file_replaces_the_old_one_unless_it_is_empty(home: str, cvfs: Any, caplog: Any, mode: str, data: Any) -> None:
    cvfs.pipe(f"{home}/f", b"good")
    try:
        cvfs.open(f"{home}/f", mode).write({}["missing"])
    except KeyError:
        pass
    assert cvfs.cat(f"{home}/f") == b"good" and "f is not replaced" in caplog.text
    cvfs.open(f"{home}/f", mode).write(data)
    assert cvfs.cat(f"{home}/f") == b"new" and "Only a with block" in caplog.text


@pytest.mark.parametrize("name", ["f.csv", "f.csv.gz"])
def test_pandas_fails_in_the_middle(home: str, cvfs: Any, name: str) -> None:
    class Unprintable:
        def __str__(self) -> str:
            raise KeyError

    cvfs.pipe(f"{home}/{name}", b"good")
    with pytest.raises(KeyError):
        pandas.DataFrame({"a": [1, Unprintable()]}).to_csv(f"cv:/{home}/{name}")
    assert cvfs.cat(f"{home}/{name}") == b"good"


@pytest.mark.parametrize("mode", ["wb", "w"])
def test_a_close_in_a_handler_keeps_a_new_file_and_commit_replaces(home: str, cvfs: Any, caplog: Any, mode: str) -> None:
    cvfs.pipe({f"{home}/closed": b"old", f"{home}/committed": b"old"})
    new, closed, committed = files = [cvfs.open(f"{home}/{name}", mode) for name in ("new", "closed", "committed")]
    for file in files:
        write(file)
    try:
        raise KeyError
    except KeyError:
        new.close()
        closed.close()
        committed.commit()
    assert cvfs.cat(f"{home}/*") == {f"{home}/new": b"new", f"{home}/closed": b"old", f"{home}/committed": b"new"}
    assert "closed is not saved" in caplog.text


def test_a_write_through_symlinks_is_whole(cluster: Any, home: str, cvfs: Any) -> None:
    cvfs.pipe(f"{home}/d/f", b"good")
    cluster.cv("fs", "ln", "-s", "d/f", f":{home}/near")
    cluster.cv("fs", "ln", "-s", f"{home}/near", f":{home}/far")
    with pytest.raises(KeyError), cvfs.open(f"{home}/far", "wb") as file:
        file.write(b"half")
        raise KeyError
    assert cvfs.cat(f"{home}/d/f") == b"good"
    cvfs.write_text(f"{home}/far", "new")
    assert cvfs.cat(f"{home}/d/f") == b"new" and [one["type"] for one in cvfs.ls(home)] == ["directory", "link", "link"]


UNCLOSED = """if True:
    import fsspec, gzip, io, sys
    fs, top = fsspec.filesystem("cv"), sys.argv[1]
    def cycle(): return files
    files = [fs.open(top + "/binary", "wb"), fs.open(top + "/text", "w"), fs.open(top + "/own.gz", "wt", compression="gzip"),
             fsspec.open("cv:/" + top + "/wrapped", "w").open(), gzip.GzipFile(fileobj=fs.open(top + "/wrapped.gz", "wb"), mode="wb")]
    for file in files:
        file.write("new" if isinstance(file, io.TextIOBase) else b"new")
"""


def test_unclosed_files_are_there_after_a_normal_exit(home: str, cvfs: Any, python: Any) -> None:
    child = python(UNCLOSED, home)
    assert child.returncode == 0, child.stderr
    found = {name.rpartition("/")[2]: gzip.decompress(data) if name.endswith(".gz") else data for name, data in cvfs.cat(f"{home}/*").items()}
    assert found == dict.fromkeys(["binary", "text", "own.gz", "wrapped", "wrapped.gz"], b"new")


@pytest.mark.parametrize("end", ["raise KeyError", "sys.exit(3)", "raise KeyboardInterrupt"])
def test_unclosed_files_of_a_failed_program_are_not(home: str, cvfs: Any, python: Any, end: str) -> None:
    assert python(UNCLOSED + "    " + end, home).returncode != 0
    assert cvfs.ls(home) == []


def test_files_that_a_thread_may_still_write_are_not_saved_at_exit(home: str, cvfs: Any, python: Any) -> None:
    child = python(UNCLOSED + """
    import threading
    def half():
        file = fs.open(top + "/of a thread", "wb")
        begun.set()
        threading.Event().wait()
    begun = threading.Event()
    threading.Thread(target=half, daemon=True).start()
    begun.wait()
    """, home)
    assert child.returncode == 1 and "of a thread was not closed" in child.stderr and "binary was not closed" in child.stderr
    assert cvfs.ls(home, detail=False) == [f"{home}/{name}" for name in ("own.gz", "text", "wrapped", "wrapped.gz")]


def test_a_file_that_cannot_be_saved_at_exit_fails_the_program(home: str, python: Any) -> None:
    child = python("import fsspec, sys; fs = fsspec.filesystem('cv'); f = fs.open(sys.argv[1], 'wb'); fs.mkdir(sys.argv[1])", f"{home}/f")
    assert child.returncode == 1 and "is not saved: Is a directory" in child.stderr


def test_other_threads_write_their_logs_during_a_transaction(home: str, cvfs: Any) -> None:
    def log() -> None:
        with cvfs.open(f"{home}/appended", "ab") as file:
            file.write(b"2")
        kept.append(cvfs.open(f"{home}/kept", "wb"))

    kept: list[Any] = []
    cvfs.pipe(f"{home}/appended", b"1")
    with cvfs.transaction:
        thread = threading.Thread(target=log)
        thread.start()
        thread.join()
    with kept[0] as file:
        file.write(b"later")
    assert cvfs.cat(f"{home}/*") == {f"{home}/appended": b"12", f"{home}/kept": b"later"}
