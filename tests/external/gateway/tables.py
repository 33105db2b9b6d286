"""Two committers append to one table: one through Curvine, one directly. The first is killed now and then, and so are daemons.

    tables.py delta|lance|iceberg gateway|mount; tables.py delta jar; tables.py iceberg fsspec; tables.py lance rust

Each acknowledged commit must be in the table once, read either way. $COMMITS (100) and $SEED (1) choose the run.
"""
import json
import os
import random
import subprocess
import sys
import time

import pyarrow
import pyarrow.parquet

KIND, WAY = sys.argv[1:3]
COMMITS = int(os.environ.get("COMMITS", "100"))
rnd = random.Random(int(os.environ.get("SEED", "1")))


class Table:
    def __init__(self, way):
        names = ("S3_ENDPOINT", "S3_ACCESS", "S3_SECRET") if way == "direct" else ("AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
        self.endpoint, self.id, self.secret = (environment[name] for name in names)
        self.url = os.path.abspath("m/table") if way == "mount" else "s3://data/table"
        self.options = None if way == "mount" else {"aws_endpoint": self.endpoint, "aws_access_key_id": self.id, "allow_http": "true",
                                                    "aws_secret_access_key": self.secret, "aws_region": environment["S3_REGION"]}


class Delta(Table):
    def append(self, rows):
        import deltalake
        deltalake.write_deltalake(self.url, rows, mode="append", storage_options=self.options)

    def read(self):
        import deltalake
        return deltalake.DeltaTable(self.url, storage_options=self.options).to_pyarrow_table()


class Program:
    def __init__(self):
        self.child = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, *words):
        print(*words, file=self.child.stdin, flush=True)
        answer = self.child.stdout.readline()
        assert answer == "ok\n", answer


class LanceInRust(Program):
    command = ["lance-commits"]

    def append(self, rows):
        import lance
        name = f"{rows['id'][0]}.lance"
        lance.write_dataset(rows, name)
        self.run("add", name)

    def read(self):
        import lance
        self.run("fetch", "fetched")
        return lance.dataset("fetched/table").to_table()


class DeltaInJava(Program):
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "DeltaTable"]

    def append(self, rows):
        name = f"{rows['id'][0]}.parquet"
        pyarrow.parquet.write_table(rows, name)
        self.run("add", name)

    def read(self):
        self.run("fetch", "fetched")
        return pyarrow.parquet.read_table("fetched")


class Lance(Table):
    def append(self, rows):
        import lance
        lance.write_dataset(rows, self.url, mode="append", storage_options=self.options)

    def read(self):
        import lance
        return lance.dataset(self.url, storage_options=self.options).to_table()


class Iceberg(Table):
    def __init__(self, way):
        import pyarrow.fs
        from pyiceberg.catalog.sql import SqlCatalog
        super().__init__(way)
        pyarrow.fs.resolve_s3_region = lambda bucket: environment["S3_REGION"]  # it would ask Amazon
        root = {"mount": os.path.abspath("m"), "fsspec": "cv://data"}.get(way)
        access = {"py-io-impl": "iceberg_io.TranslatingIO", "root": root} if root else {}
        self.catalog = SqlCatalog("c", uri="sqlite:///catalog.db", warehouse="s3://data/table", **access, **{
            "s3.endpoint": self.endpoint, "s3.access-key-id": self.id, "s3.secret-access-key": self.secret, "s3.region": environment["S3_REGION"]})

    def append(self, rows):
        if rows["id"][0].as_py() == 0:
            self.catalog.create_namespace("n")
            self.catalog.create_table("n.t", rows.schema)
        self.catalog.load_table("n.t").append(rows)

    def read(self):
        return self.catalog.load_table("n.t").scan().to_arrow()


def table_by(way):
    program = {"jar": DeltaInJava, "rust": LanceInRust}.get(way)
    return program() if program else {"delta": Delta, "lance": Lance, "iceberg": Iceberg}[KIND](way)


def acknowledged(way):
    with open(f"{way}.commits", "a+") as file:
        file.seek(0)
        return [int(line) for line in file]


def commit(way, number):
    """The direct one keeps pace with the other, so that they compete to the end."""
    table = table_by(way)
    while len(acknowledged(way)) < COMMITS // 2:
        if len(acknowledged(way)) > len(acknowledged(WAY)):
            time.sleep(0.01)
            continue
        number += 1
        try:
            table.append(pyarrow.table({"id": [number]}))
        except Exception as error:
            print(way, number, "failed:", str(error)[:300], flush=True)
            time.sleep(0.2)
            continue
        with open(f"{way}.commits", "a") as file:
            print(number, file=file)


def cv(*words):
    return subprocess.run([*os.environ["CV"].split(), *words], check=True, capture_output=True).stdout


def main():
    def start(way):
        committers.append(subprocess.Popen([sys.executable, *sys.argv, way, str(len(committers) * 10**6)], env=environment))

    def await_commits(count):
        deadline = time.monotonic() + 180
        while min(len(acknowledged(way)) for way in (WAY, "direct")) < count:
            assert time.monotonic() < deadline, "the committers make no progress"
            time.sleep(0.02)

    committers, victims = [], ["committer", "cv-worker", "cv-master", "cv-gateway" if WAY == "gateway" else "committer"]
    table_by("direct").append(pyarrow.table({"id": [0]}))
    cv("refresh", ":/data")
    try:
        start("direct")
        start(WAY)
        for n, victim in enumerate(victims, 1):
            await_commits(n * COMMITS // 10)
            time.sleep(rnd.random() / 10)  # some moment of a commit
            if victim == "committer":
                committers[-1].kill()
                start(WAY)
            else:
                pid = next(row["pid"] for row in json.loads(cv("local", "status", "--json")) if row["daemon"] == victim)
                os.kill(pid, 9)
                while any(row.get("pid") == pid for row in json.loads(subprocess.getoutput(os.environ["CV"] + " local status --json 2>&-"))):
                    time.sleep(0.05)
                cv("local", "up")
        await_commits(COMMITS // 2)
    finally:
        for committer in committers:
            committer.kill()
            committer.wait()
    cv("refresh", ":/data")
    for way in "direct", WAY:
        found = table_by(way).read()["id"].to_pylist()
        wrong = [number for number in acknowledged("direct") + acknowledged(WAY) if found.count(number) != 1]
        assert not wrong, f"read by the way {way}, the table does not have these commits once: {wrong}"


environment = dict(os.environ)
for variable in environment:  # the libraries would prefer these to their options
    if variable.startswith("AWS_") and variable != "AWS_EC2_METADATA_DISABLED":
        del os.environ[variable]
commit(sys.argv[3], int(sys.argv[4])) if sys.argv[3:] else main()
os._exit(0)  # Arrow's threads may abort the interpreter's own exit
