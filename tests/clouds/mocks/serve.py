"""A store and the token services on one port. Prints "ready", then a line for each request.
While the file "revoked" exists, no token holds. If the file "refuse" has "COUNT STATUS CODE", so many requests get that answer.
While "sparse" exists, a listing begins with an empty page. While "humble" exists, the caller may not set owners, read ACLs or patch.
While "no-acls" exists, it may not set ACLs. "of-data-lake" names a blob that Data Lake's API has made.
While "versioning" exists, blobs have version ids. While "short" exists, flat listings have pages of 20 keys.
If "hot" exists, Google refuses one write for the limit of its name."""
import argparse
import http.server
import importlib
import pathlib
import ssl
import threading

from .tokens import Tokens
from .web import Answer, Request

STORES = {"blob": ("blob", "Blob"), "hierarchy": ("blob", "Hierarchy"), "gcs": ("gcs", "Gcs"), "oss": ("oss", "Oss")}

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("store", choices=STORES)
parser.add_argument("port", type=int)
parser.add_argument("--to", type=int, help="the port of the emulator")
parser.add_argument("--life", type=int, default=3600, help="seconds that a token holds")
parser.add_argument("--tls", type=int, help="a second port, with the certificate tls/ca.pem and its key tls/key.pem")
options = parser.parse_args()
module = importlib.import_module("." + STORES[options.store][0], __package__)
tokens = Tokens(options.life)
store = getattr(module, STORES[options.store][1])(options, tokens)
one_at_a_time = threading.Lock()


def answer(q):
    if q.path.startswith(("/id/", "/metadata/", "/computeMetadata/", "/latest/")) or "Action" in q.query:
        return tokens.answer(q)
    orders = pathlib.Path("refuse")
    count, status, code = orders.read_text().split() if orders.exists() else (0, 0, "")
    if int(count):
        orders.write_text(f"{int(count) - 1} {status} {code}")
        return module.refusal(int(status), code)
    return store.answer(q)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        length = int(self.headers.get("content-length", 0))
        q = Request(self.command, self.path, self.headers.items(), self.rfile.read(length))
        if len(q.body) < length:
            return
        with one_at_a_time:
            try:
                got = answer(q)
            except Answer as refusal:
                got = refusal
            print(q.method, q.target[:200], got.status)
        self.send_response_only(got.status)
        got.headers.setdefault("content-length", len(got.body))
        for name, value in got.headers.items():
            self.send_header(name, value)
        self.end_headers()
        if q.method != "HEAD":
            self.wfile.write(got.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_PATCH = do_DELETE = serve


http.server.ThreadingHTTPServer.request_queue_size = 512
server = http.server.ThreadingHTTPServer(("127.0.0.1", options.port), Handler)
if options.tls:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("tls/ca.pem", "tls/key.pem")
    second = http.server.ThreadingHTTPServer(("127.0.0.1", options.tls), Handler)
    second.socket = context.wrap_socket(second.socket, server_side=True)
    threading.Thread(target=second.serve_forever, daemon=True).start()
print("ready")
server.serve_forever()
