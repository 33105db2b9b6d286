"""Stands before Azurite. Azure's SDK checks each signature, and signs anew what goes on."""
import datetime
import os
import pathlib
import re
import types
import urllib.parse
import xml.etree.ElementTree as XML

from azure.core.pipeline.transport import HttpRequest
from azure.storage.blob._shared.authentication import SharedKeyCredentialPolicy

from . import ACCOUNT, ACCOUNT_KEY
from .web import Answer, Request

FOLDER = "x-ms-meta-hdi_isfolder"
USUAL_ACCESS = {"x-ms-acl": "user::rw-,group::r--,other::---", "x-ms-owner": "$superuser", "x-ms-group": "$superuser"}


def refusal(status, code):
    return Answer(status, f"<Error><Code>{code}</Code><Message>Refused.\nRequestId:1</Message></Error>".encode(), {"x-ms-error-code": code})


def signature(q):
    request = HttpRequest(q.method, "http://localhost" + q.target, dict(q.headers))
    context = types.SimpleNamespace(transport=None)
    SharedKeyCredentialPolicy(ACCOUNT, ACCOUNT_KEY).on_request(types.SimpleNamespace(http_request=request, context=context))
    return request.headers["authorization"]


class Blob:
    def __init__(self, options, tokens):
        self.port, self.tokens = options.to, tokens
        self.versions: dict[str, str] = {}
        self.staged: dict[str, set[bytes]] = {}

    def send(self, q):
        q.headers["content-length"] = str(len(q.body))
        q.headers.setdefault("x-ms-version", "2023-11-03")
        if "sig" not in q.query:
            q.headers["authorization"] = signature(q)
        return q.send(self.port)

    def check(self, q):
        given = q.headers.get("authorization", "")
        if given.startswith("Bearer") and not self.tokens.holds(given):
            raise refusal(401, "InvalidAuthenticationInfo")
        if given.startswith("SharedKey") and given != signature(q):
            raise refusal(403, "AuthenticationFailed")
        if not given and "sig" not in q.query:
            raise refusal(409, "PublicAccessNotPermitted")

    def fetch_source(self, q):
        source = Request("GET", "/" + q.headers.pop("x-ms-copy-source").split("/", 3)[3])
        for name, there in ("source-range", "x-ms-range"), ("source-if-match", "if-match"), ("copy-source-authorization", "authorization"):
            if "x-ms-" + name in q.headers:
                source.headers[there] = q.headers.pop("x-ms-" + name)
        self.check(source)
        got = self.send(source)
        if got.status >= 300:
            raise refusal(got.status, "CannotVerifyCopySource")
        return got.body

    def check_data_lake(self, q):
        """A blob that Data Lake's API has made takes no blocks, until Put Blob replaces it."""
        made = pathlib.Path("of-data-lake")
        if q.method == "PUT" and made.exists() and q.path.endswith("/" + made.read_text().strip()):
            if q.query.get("comp") in ("block", "blocklist"):
                raise refusal(409, "BlobOperationNotSupported")
            if "comp" not in q.query:
                made.unlink()

    def answer(self, q):
        self.check(q)
        if q.query.get("comp") == "list" and q.gets_empty_page("marker"):
            return Answer(200, b"<EnumerationResults><Blobs/><NextMarker>empty</NextMarker></EnumerationResults>")
        q.shorten_page("maxresults")
        self.check_data_lake(q)
        if "x-ms-copy-source" in q.headers:
            q.body = self.fetch_source(q)
        got = self.serve_with_versions(q) if os.path.exists("versioning") else self.serve(q)
        if got.status < 300:
            self.follow_blocks(q, got)
        return got

    def follow_blocks(self, q: Request, got: Answer) -> None:
        """Put Blob drops the uncommitted blocks. Azurite keeps them, so we hide them."""
        staged, kind = self.staged.setdefault(q.path, set()), (q.method, q.query.get("comp"))
        if kind == ("PUT", "block"):
            staged.add(q.query["blockid"].encode())
        elif kind == ("PUT", None):
            staged.clear()
        elif kind == ("GET", "blocklist"):
            before, tag, rest = got.body.partition(b"<UncommittedBlocks>")
            blocks, end, after = rest.partition(b"</UncommittedBlocks>")
            blocks = re.sub(b"<Block><Name>(.*?)</Name>.*?</Block>", lambda block: block[0] * (block[1] in staged), blocks)
            got.body = before + tag + blocks + end + after
            got.headers.pop("content-length", None)

    def serve_with_versions(self, q: Request) -> Answer:
        """Each write but an append makes a version. Only the current one can be read."""
        def with_id(name: re.Match[bytes]) -> bytes:
            return name[0] + f"<VersionId>{self.versions[f'{q.path}/{name[1].decode()}']}</VersionId>".encode()

        if "versionid" in q.query and q.query["versionid"] != self.versions.get(q.path):
            return refusal(404, "BlobNotFound")
        got = self.serve(q)
        if q.method == "PUT" and got.status < 300 and q.query.get("comp") not in ("appendblock", "block"):
            self.versions[q.path] = f"{datetime.datetime.now():%Y-%m-%dT%H:%M:%S.%f}0Z"
        if q.query.get("comp") == "list":
            got.body = re.sub(b"<Blob><Name>(.*?)</Name>", with_id, got.body)
            got.headers.pop("content-length", None)
        elif q.path in self.versions:
            got.headers["x-ms-version-id"] = self.versions[q.path]
        return got

    def serve(self, q):
        return self.send(q)


class Hierarchy(Blob):
    """Parents appear by themselves and stay. In listings '/' sorts first, and a page has three names."""

    def __init__(self, options, tokens):
        super().__init__(options, tokens)
        self.acls = {}

    def below(self, container, prefix):
        query = urllib.parse.urlencode({"comp": "list", "include": "metadata", "restype": "container"} | ({"prefix": prefix} if prefix else {}),
                                       quote_via=urllib.parse.quote)
        blobs = XML.fromstring(self.send(Request("GET", f"{container}?{query}")).body).findall("Blobs/Blob")
        return sorted(blobs, key=lambda blob: blob.findtext("Name").split("/"))

    def listing(self, q):
        prefix, first = q.query.get("prefix", ""), q.query.get("marker", q.query.get("startFrom", "")).split("/")
        blobs = [b for b in self.below(q.path, prefix) if b.findtext("Name").split("/") >= first and
                 not ("delimiter" in q.query and "/" in b.findtext("Name")[len(prefix):])]
        count = min(int(q.query.get("maxresults", 3)), 3)
        for blob in blobs[:count]:
            folder = blob.find("Metadata/hdi_isfolder") is not None
            XML.SubElement(blob.find("Properties"), "ResourceType").text = "directory" if folder else "file"
            if folder and "delimiter" in q.query:
                blob.tag = "BlobPrefix"
                blob.find("Name").text += "/"
        page = XML.Element("EnumerationResults", ServiceEndpoint="", ContainerName="")
        XML.SubElement(page, "Blobs").extend(blobs[:count])
        XML.SubElement(page, "NextMarker").text = blobs[count].findtext("Name") if blobs[count:] else ""
        return Answer(200, XML.tostring(page), {"content-type": "application/xml"})

    def make_parents(self, names):
        for depth in range(4, len(names)):
            path = "/".join(names[:depth])
            there = self.send(Request("HEAD", path))
            if there.status == 404:
                self.send(Request("PUT", path, {"x-ms-blob-type": "BlockBlob", FOLDER: "true", "if-none-match": "*"}))
            elif FOLDER not in there.headers:
                raise refusal(409, "PathConflict")

    def set_access(self, q):
        """The blob gets a new ETag."""
        if os.path.exists("no-acls") or ("x-ms-owner" in q.headers and os.path.exists("humble")):
            return refusal(403, "AuthorizationPermissionMismatch")
        metadata = {n: v for n, v in self.send(Request("HEAD", q.path)).headers.items() if n.startswith("x-ms-meta-")}
        got = self.send(Request("PUT", q.path + "?comp=metadata", metadata | {"if-match": q.headers.get("if-match", "*")}))
        if got.status == 200:
            self.acls.setdefault(q.path, {}).update({name: q.headers[name] for name in USUAL_ACCESS if name in q.headers})
        return got

    def serve(self, q):
        names = q.path.split("/")
        creates = q.method == "PUT" and q.query.get("comp") in (None, "blocklist")
        if q.query.get("restype") == "account":
            return Answer(200, headers={"x-ms-is-hns-enabled": "true"})
        if q.query.get("comp") == "list":
            return self.listing(q)
        if q.query.get("action") == "getAccessControl":
            if "e" not in q.query.get("sp", "e"):
                return refusal(403, "AuthorizationPermissionMismatch")
            return Answer(200, headers=USUAL_ACCESS | self.acls.get(q.path, {}))
        if not names[-1] or "x-ms-tags" in q.headers:
            return refusal(400, "FeatureNotYetSupportedForHierarchicalNamespaceAccounts" if names[-1] else "InvalidUri")
        if q.method == "PATCH":
            return self.set_access(q)
        if q.method == "DELETE" and self.below("/".join(names[:3]), urllib.parse.unquote("/".join(names[3:])) + "/"):
            return refusal(409, "DirectoryIsNotEmpty")
        if creates:
            self.make_parents(names)
        got = self.send(q)
        if creates and got.status == 201:
            self.acls.pop(q.path, None)
        if q.method == "HEAD" and got.status == 200:
            got.headers.update(USUAL_ACCESS | self.acls.get(q.path, {}))
        return got
