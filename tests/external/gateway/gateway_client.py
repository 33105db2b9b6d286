"""A client of S3 and WebHDFS for tests. It can send what no library would. It reads the AWS_* variables of cv local up --gateway."""
import hashlib
import hmac
import http.client
import os
import re
import ssl
import time
import urllib.parse
import xml.etree.ElementTree as ET
from dataclasses import dataclass
from typing import Optional

TIMEOUT_S = 90 * int(os.environ.get("CV_PATIENCE", "1"))  # also for sending a whole body
Fields = dict[str, str]


@dataclass
class Answer:
    status: int
    headers: Fields
    body: bytes

    def all(self, path: str) -> list[str]:
        return [e.text or "" for e in ET.fromstring(re.sub(rb' xmlns="[^"]*"', b"", self.body)).findall(path)]

    def one(self, path: str) -> str:
        return (self.all(path) or [""])[0]

    @property
    def code(self) -> str:
        return self.one("Code") if b"<Error><Code>" in self.body[:200] else ""

    def ok(self) -> "Answer":
        assert self.status < 300 and not self.code, (self.status, self.body[:500])
        return self


def quote(text: str, safe: str = "") -> str:
    return urllib.parse.quote(text, safe=safe, errors="surrogateescape")


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class Client:
    def __init__(self, key: str = "", url: str = "", region: str = "any-region") -> None:
        self.region = region
        self.url = urllib.parse.urlsplit(url or os.environ["AWS_ENDPOINT_URL"])
        self.id, self.secret = key.split(":") if key else (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
        self.date = self.signature = ""

    def connect(self) -> http.client.HTTPConnection:
        if self.url.scheme == "https":
            context = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
            return http.client.HTTPSConnection(self.url.netloc, timeout=TIMEOUT_S, context=context)
        return http.client.HTTPConnection(self.url.netloc, timeout=TIMEOUT_S)

    def sign(self, algorithm: str, *lines: str) -> str:
        scope, key = [self.date[:8], self.region, "s3", "aws4_request"], ("AWS4" + self.secret).encode()
        for part in scope:
            key = hmac.digest(key, part.encode(), "sha256")
        self.signature = hmac.digest(key, "\n".join([algorithm, self.date, "/".join(scope), *lines]).encode(), "sha256").hex()
        return self.signature

    def head(self, method: str, path: str, query: Fields, headers: Fields, age: int = 0) -> tuple[str, Fields]:
        self.date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age))
        fields = {"host": self.url.netloc, "x-amz-date": self.date, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", **headers}
        names, asked = sorted(fields), "&".join(f"{quote(k)}={quote(v)}" for k, v in sorted(query.items()))
        text = "\n".join([method, quote(path, "/"), asked, *(f"{n}:{fields[n]}" for n in names), "", ";".join(names),
                          fields["x-amz-content-sha256"]])
        fields["authorization"] = (f"AWS4-HMAC-SHA256 Credential={self.id}/{self.date[:8]}/{self.region}/s3/aws4_request, "
                                   f"SignedHeaders={';'.join(names)}, Signature={self.sign('AWS4-HMAC-SHA256', sha256(text.encode()))}")
        return quote(path, "/") + ("?" + asked if asked else ""), fields

    def send(self, method: str, target: str, headers: Fields, body: bytes = b"") -> Answer:
        connection = self.connect()
        connection.request(method, target, body, headers)
        return self.finish(connection)

    def finish(self, connection: http.client.HTTPConnection) -> Answer:
        response = connection.getresponse()
        answer = Answer(response.status, {k.lower(): v for k, v in response.getheaders()}, response.read())
        connection.close()
        return answer

    def __call__(self, method: str, path: str, body: bytes = b"", query: Optional[Fields] = None, headers: Optional[Fields] = None) -> Answer:
        return self.send(method, *self.head(method, path, query or {}, headers or {}), body)

    def begin(self, method: str, path: str, length: int, query: Optional[Fields] = None) -> http.client.HTTPConnection:
        """Sends only the head."""
        connection = self.connect()
        target, fields = self.head(method, path, query or {}, {})
        connection.request(method, target, None, {**fields, "content-length": str(length)})
        return connection

    def keys(self, bucket: str, **query: str) -> list[str]:
        """With the common prefixes, in the order of the pages."""
        found: list[str] = []
        query = {"list-type": "2", **{k.replace("_", "-"): v for k, v in query.items()}}
        while True:
            page = self("GET", "/" + bucket, query=query).ok()
            keys = page.all("Contents/Key")
            assert keys == sorted(keys), keys
            found += sorted(keys + page.all("CommonPrefixes/Prefix"))
            if page.one("IsTruncated") != "true":
                return found
            query["continuation-token"] = page.one("NextContinuationToken")

    def create(self, path: str) -> str:
        return self("POST", path, query={"uploads": ""}).ok().one("UploadId")

    def part(self, path: str, upload: str, number: int, data: bytes) -> str:
        return self("PUT", path, data, {"uploadId": upload, "partNumber": str(number)}).ok().headers["etag"]

    def complete(self, path: str, upload: str, etags: dict[int, str], headers: Optional[Fields] = None) -> Answer:
        parts = "".join(f"<Part><PartNumber>{n}</PartNumber><ETag>{e}</ETag></Part>" for n, e in sorted(etags.items()))
        return self("POST", path, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode(), {"uploadId": upload}, headers)

    def upload(self, path: str, parts: list[bytes]) -> Answer:
        upload = self.create(path)
        return self.complete(path, upload, {n: self.part(path, upload, n, p) for n, p in reversed(list(enumerate(parts, 1)))}).ok()

    def web(self, method: str, path: str, op: str, body: bytes = b"", **query: str) -> Answer:
        query = {"op": op, "delegation": os.environ.get("TOKEN", ""), **query}
        answer = self.send(method, f"/webhdfs/v1{quote(path, '/')}?{urllib.parse.urlencode(query)}", {})
        return self.send(method, answer.headers["location"].split(self.url.netloc, 1)[1], {}, body) if answer.status == 307 else answer


def direct() -> Client:
    """To the server of tests/system/s3.bash."""
    return Client(f"{os.environ['S3_ACCESS']}:{os.environ['S3_SECRET']}", os.environ["S3_ENDPOINT"], os.environ["S3_REGION"])
