"""Public-read buckets of Alibaba's OSS, after its API reference. Alibaba's SDK checks each signature. The host "localhost" is a custom
domain of the bucket "data". While the file "versioned" exists, writes are answered as with versioning."""
import base64
import dataclasses
import datetime
import email.utils
import hashlib
import os
import re
import secrets
import time
import urllib.parse
import xml.etree.ElementTree as XML
from xml.sax.saxutils import escape

from alibabacloud_oss_v2.signer import SignerV4
from alibabacloud_oss_v2.types import Credentials, HttpRequest, SigningContext

from . import OSS_KEYS, REGION
from .web import Answer

KEPT = ("content-type", "content-encoding", "content-language", "content-disposition", "cache-control", "expires", "x-oss-meta-",
        "x-oss-storage-class", "x-oss-server-side-")


def elements(**values):
    return "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in values.items())


def document(root, inner="", **values):
    return Answer(200, f"<{root}>{elements(**values)}{inner}</{root}>".encode(), {"content-type": "application/xml"})


def refusal(status, code):
    body = document("Error", Code=code, Message="Refused.").body
    return Answer(status, body, {"x-oss-err": base64.b64encode(body).decode()})


@dataclasses.dataclass
class Object:
    data: bytes
    headers: dict
    tags: str
    acl: str
    etag: str
    made: float

    @classmethod
    def of(cls, q, data):
        headers = {"x-oss-storage-class": "Standard"} | {n: v for n, v in q.headers.lower_items() if n.startswith(KEPT)}
        if headers["x-oss-storage-class"] not in ("Standard", "IA", "Archive") or \
                headers.get("x-oss-server-side-encryption") not in (None, "AES256", "KMS", "SM4"):
            raise refusal(400, "InvalidArgument")
        return cls(data, headers, q.headers.get("x-oss-tagging", ""), q.headers.get("x-oss-object-acl", "default"),
                   f'"{hashlib.md5(data).hexdigest().upper()}"', time.time())

    def date(self):
        return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(self.made))


class Oss:
    def __init__(self, options, tokens):
        self.tokens, self.buckets, self.uploads = tokens, {"data": {}, "second": {}}, {}

    def check(self, q, bucket, key):
        if "authorization" not in q.headers:
            if q.method not in ("GET", "HEAD") or q.query or self.find(bucket, key).acl == "private":
                raise refusal(403, "AccessDenied")
            return
        token = q.headers.get("x-oss-security-token")
        if token and not self.tokens.holds(token):
            raise refusal(403, "SecurityTokenExpired")
        request = HttpRequest(q.method, "http://localhost" + q.target, headers=dict(q.headers))
        date = datetime.datetime.strptime(q.headers["x-oss-date"], "%Y%m%dT%H%M%S%z")
        SignerV4().sign(SigningContext(product="oss", region=REGION, bucket=bucket, key=key or None, request=request, signing_time=date,
                                       credentials=Credentials("STS.1", token[:30], token) if token else Credentials(*OSS_KEYS)))
        if request.headers["authorization"] != q.headers["authorization"]:
            raise refusal(403, "SignatureDoesNotMatch")
        if "content-md5" in q.headers and base64.b64decode(q.headers["content-md5"]) != hashlib.md5(q.body).digest():
            raise refusal(400, "InvalidDigest")
        if any(n.startswith("x-amz-") or (n.startswith("if-") and q.method not in ("GET", "HEAD")) for n, _ in q.headers.lower_items()):
            raise refusal(400, "NotImplemented")

    def find(self, bucket, key, etag=None):
        if key not in self.buckets[bucket]:
            raise refusal(404, "NoSuchKey")
        if etag not in (None, self.buckets[bucket][key].etag):
            raise refusal(412, "PreconditionFailed")
        return self.buckets[bucket][key]

    def listing(self, q, objects):
        if q.gets_empty_page("continuation-token"):
            return document("ListBucketResult", KeyCount=0, IsTruncated="true", NextContinuationToken="empty")
        q.shorten_page("max-keys")
        prefix, after, rows = q.query.get("prefix", ""), q.query.get("continuation-token", q.query.get("start-after", "")), {}
        for key, o in sorted(item for item in objects.items() if item[0].startswith(prefix)):
            if q.query.get("delimiter") and (slash := key.find("/", len(prefix))) >= 0:
                rows[key[:slash + 1]] = f"<CommonPrefixes>{elements(Prefix=urllib.parse.quote(key[:slash + 1]))}</CommonPrefixes>"
            else:
                rows[key] = f"<Contents>{elements(Key=urllib.parse.quote(key), Size=len(o.data), ETag=o.etag, LastModified=o.date())}</Contents>"
        keys, count = [key for key in rows if key > after], int(q.query.get("max-keys", 100))
        rest = {"IsTruncated": "true", "NextContinuationToken": urllib.parse.quote(keys[count - 1])} if keys[count:] else {"IsTruncated": "false"}
        return document("ListBucketResult", "".join(rows[key] for key in keys[:count]), EncodingType="url", KeyCount=len(keys[:count]), **rest)

    def read(self, q, o):
        tags = urllib.parse.parse_qsl(o.tags, keep_blank_values=True)
        if "acl" in q.query and os.path.exists("humble"):
            return refusal(403, "AccessDenied")
        if "acl" in q.query:
            return document("AccessControlPolicy", f"<Owner><ID>1</ID></Owner><AccessControlList><Grant>{o.acl}</Grant></AccessControlList>")
        if "tagging" in q.query:
            return document("Tagging", "<TagSet>" + "".join(f"<Tag>{elements(Key=k, Value=v)}</Tag>" for k, v in tags) + "</TagSet>")
        headers = o.headers | {"etag": o.etag, "last-modified": email.utils.formatdate(o.made, usegmt=True), "x-oss-tagging-count": len(tags)}
        if "range" not in q.headers:
            return Answer(200, o.data, headers)
        first, last = map(int, re.findall(r"\d+", q.headers["range"]))
        if first >= len(o.data):
            return refusal(416, "InvalidRange")
        return Answer(206, o.data[first:last + 1], headers | {"content-range": f"bytes {first}-{min(last, len(o.data) - 1)}/{len(o.data)}"})

    def received(self, q):
        if "x-oss-copy-source" not in q.headers:
            o = Object.of(q, q.body)
            return o, Answer(200, headers={"etag": o.etag})
        source = self.find(*urllib.parse.unquote(q.headers["x-oss-copy-source"]).split("/", 2)[1:], q.headers.get("x-oss-copy-source-if-match"))
        first, last = map(int, re.findall(r"\d+", q.headers.get("x-oss-copy-source-range", f"0-{len(source.data)}")))
        o = Object.of(q, source.data[first:last + 1])
        if q.headers.get("x-oss-tagging-directive") != "Replace":
            o.tags = source.tags
        return o, document("CopyObjectResult", ETag=o.etag)

    def store(self, q, bucket, key, o):
        if key in self.buckets[bucket] and q.headers.get("x-oss-forbid-overwrite") == "true" and not os.path.exists("versioned"):
            raise refusal(409, "FileAlreadyExists")
        self.buckets[bucket][key] = o

    def of_upload(self, q, bucket, key):
        if q.query["uploadId"] not in self.uploads:
            return refusal(404, "NoSuchUpload")
        _, o, parts = self.uploads[q.query["uploadId"]]
        if q.method == "PUT":
            parts[int(q.query["partNumber"])], answer = self.received(q)
            return answer
        if q.method == "GET":
            return document("ListPartsResult", "".join(f"<Part>{elements(PartNumber=n, Size=len(parts[n].data), ETag=parts[n].etag)}</Part>"
                                                       for n in sorted(parts)))
        if q.method == "POST":
            whole = Object.of(q, b"".join(parts[int(n.text)].data for n in XML.fromstring(q.body).iter("PartNumber")))
            o = dataclasses.replace(whole, headers=o.headers, tags=o.tags, etag=f'{whole.etag[:-1]}-{len(parts)}"')
            self.store(q, bucket, key, o)
        del self.uploads[q.query["uploadId"]]
        return document("CompleteMultipartUploadResult", ETag=o.etag) if q.method == "POST" else Answer(204)

    def answer(self, q):
        bucket, _, key = urllib.parse.unquote("data" + q.path if q.headers["host"].startswith("localhost") else q.path[1:]).partition("/")
        if bucket not in self.buckets:
            return refusal(404, "NoSuchBucket")
        self.check(q, bucket, key)
        if "uploadId" in q.query:
            return self.of_upload(q, bucket, key)
        if "uploads" in q.query and key:
            self.uploads[upload := secrets.token_hex()] = key, Object.of(q, b""), {}
            return document("InitiateMultipartUploadResult", UploadId=upload)
        if "uploads" in q.query:
            return document("ListMultipartUploadsResult", "".join(f"<Upload>{elements(Key=key, UploadId=upload, Initiated=o.date())}</Upload>"
                                                                  for upload, (key, o, _) in self.uploads.items()))
        if q.method in ("GET", "HEAD"):
            return self.read(q, self.find(bucket, key, q.headers.get("if-match"))) if key else self.listing(q, self.buckets[bucket])
        if q.method == "DELETE":
            self.buckets[bucket].pop(key, None)
            return Answer(204)
        if "tagging" in q.query:
            self.find(bucket, key).tags = urllib.parse.urlencode({t.findtext("Key"): t.findtext("Value") for t in XML.fromstring(q.body).iter("Tag")})
            return Answer(200)
        o, answer = self.received(q)
        self.store(q, bucket, key, o)
        if os.path.exists("versioned"):
            answer.headers["x-oss-version-id"] = secrets.token_hex()
        return answer
