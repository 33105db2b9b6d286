"""A page on this port of the loopback uses presigned links in Chromium. Prints what it reports: browser.py PORT"""
import http.server
import os
import queue
import signal
import subprocess
import sys
import threading

import boto3
from botocore.config import Config

s3 = boto3.client("s3", region_name="us-east-1", config=Config(signature_version="s3v4"))
put, get, delete = (s3.generate_presigned_url(f"{verb}_object", {"Bucket": "data", "Key": "page"}) for verb in ("put", "get", "delete"))
PAGE = f"""<script>
async function run() {{
    const written = await fetch("{put}", {{method: "PUT", body: "hello", headers: {{"content-type": "application/json"}}}});
    const read = await fetch("{get}", {{headers: {{range: "bytes=1-3", "if-match": written.headers.get("etag")}}}});
    const text = await read.text();
    await fetch("{delete}", {{method: "DELETE"}});
    return [written.status, text, read.headers.get("content-range"), (await fetch("{get}", {{cache: "no-store"}})).status].join(" ");
}}
run().catch(error => error.name).then(body => fetch("/", {{method: "POST", body}}));
</script>"""
reports = queue.Queue()


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()
        self.wfile.write(PAGE.encode())

    def do_POST(self):
        reports.put(self.rfile.read(int(self.headers["content-length"])).decode())


threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Site).serve_forever, daemon=True).start()
browser = subprocess.Popen(["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server",
                            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", f"--user-data-dir=profile{sys.argv[1]}",
                            "--remote-debugging-port=0", f"http://127.0.0.1:{sys.argv[1]}/"], stdout=sys.stderr, start_new_session=True)
try:
    print(reports.get(timeout=120))
finally:
    os.killpg(browser.pid, signal.SIGKILL)
    browser.wait()
