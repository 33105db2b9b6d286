"""What the tests of clouds need besides the servers of others. All of it stays on loopback.

    serve.py     one server: a store, and the token services
    client.py    reads and writes with the makers' SDKs
    connector.py reads and writes with fsspec's connectors, through the cache
    namesakes.py writes with them to buckets of one name
    sign_in.py   asks for tokens with the makers' SDKs
    blob.py      stands before Azurite: tokens, Put Blob From URL, a hierarchical namespace
    gcs.py       stands before fake-gcs-server: tokens, and the conditions and properties that it ignores
    oss.py       Alibaba's OSS, in memory
    tokens.py    the token services
    web.py       requests and answers
"""
import base64
import sys

ACCOUNT = "tester"
ACCOUNT_KEY = base64.b64encode(b"hush" * 16).decode()
OSS_KEYS = "tester", "hush-of-oss"
REGION = "cn-hangzhou"


def stay_here(event, arguments):
    """Each SDK gets its addresses from us. Should a later version look for others, it fails before it sends anything."""
    host = arguments[0] if event == "socket.getaddrinfo" else arguments[1][0] if event == "socket.connect" else "localhost"
    if host not in ("127.0.0.1", "::1", "localhost"):
        raise PermissionError(f"the tests reach no other host: {host}")


sys.addaudithook(stay_here)
