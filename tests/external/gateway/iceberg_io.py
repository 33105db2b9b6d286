"""A FileIO for tables.py. Iceberg records whole URLs, so a table that others share keeps s3://, and only the access changes."""
import fsspec
from pyiceberg.io import FileIO
from pyiceberg.io.fsspec import FsspecInputFile, FsspecOutputFile


class Translated:
    def __init__(self, root):
        self.fs, self.root = fsspec.url_to_fs(root, **({"auto_mkdir": True} if root.startswith("/") else {}))

    def __getattr__(self, method):
        return lambda url, *rest: getattr(self.fs, method)(url.replace("s3://data", self.root), *rest)


class TranslatingIO(FileIO):
    def new_input(self, location):
        return FsspecInputFile(location, Translated(self.properties["root"]))

    def new_output(self, location):
        return FsspecOutputFile(location, Translated(self.properties["root"]))

    def delete(self, location):
        Translated(self.properties["root"]).rm(getattr(location, "location", location))
