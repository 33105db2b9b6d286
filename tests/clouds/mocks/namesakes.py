"""A job that writes, reads and removes in the bucket "data": namesakes WORD s3|az ENDPOINT KEY SECRET. It leaves the object WORD."""
import sys

import curvine.urls
import fsspec

word, scheme, endpoint, key, secret = sys.argv[1:]
curvine.urls.install(scheme, client=curvine.Client(fallback_after=60))
if scheme == "s3":
    fs = fsspec.filesystem("s3", endpoint_url=endpoint, key=key, secret=secret, client_kwargs={"region_name": "eu-test-1"})
else:
    fs = fsspec.filesystem("az", connection_string=f"DefaultEndpointsProtocol=http;AccountName={key};AccountKey={secret};BlobEndpoint={endpoint}")
    fs.mkdir("data")
fs.pipe({f"data/{word}": word.encode(), f"data/{word}.tmp": b"x"})
fs.rm(f"data/{word}.tmp")
assert fs.cat(f"data/{word}") == word.encode()
