"""Stands before fake-gcs-server, and adds what Google's reference of the JSON API has and that server lacks."""
import json
import os
import re
import urllib.parse

from .web import Request, json_answer

PROPERTIES = "storageClass", "acl", "customTime"


def refusal(status, reason, message="Refused."):
    return json_answer({"error": {"code": status, "message": message, "errors": [{"reason": reason}]}}, status)


class Gcs:
    def __init__(self, options, tokens):
        self.port, self.tokens, self.properties = options.to, tokens, {}

    def generation(self, path):
        got = Request("GET", "/storage/v1" + path).send(self.port)
        return got.json()["generation"] if got.status == 200 else "0"

    def check_conditions(self, q, objects):
        for name, path in ("ifSourceGenerationMatch", objects[0]), ("ifGenerationMatch", objects[-1]):
            if name in q.query and (found := self.generation(path)) != q.query[name]:
                raise refusal(404, "notFound") if found == "0" and q.method != "POST" else refusal(412, "conditionNotMet")

    def compose(self, q, destination):
        wish = json.loads(q.body)
        sources = [destination.rsplit("/", 1)[0] + "/" + urllib.parse.quote(s["name"], safe="") for s in wish["sourceObjects"]]
        generations = [self.generation(path) for path in sources]
        if "0" in generations or any(str(s.get("generation") or g) != g for s, g in zip(wish["sourceObjects"], generations)):
            raise refusal(404, "notFound")
        if any(self.properties[g].get("storageClass") != wish["destination"].get("storageClass") for g in generations):
            raise refusal(400, "invalid")
        got = q.send(self.port)
        for path in sources if got.status == 200 and wish.get("deleteSourceObjects") else ():
            Request("DELETE", "/storage/v1" + path).send(self.port)
        return got

    def remember(self, q, made):
        wish, _ = json.JSONDecoder().raw_decode(q.body[q.body.index(b"{"):][:65536].decode(errors="replace"))
        kept = {name: value for name, value in wish.get("destination", wish).items() if name in PROPERTIES}
        if key := q.query.get("destinationKmsKeyName" if "/rewriteTo/" in q.path else "kmsKeyName"):
            kept["kmsKeyName"] = key + "/cryptoKeyVersions/1"
        self.properties[made.get("resource", made).get("generation")] = kept

    def answer(self, q):
        if "authorization" in q.headers and not self.tokens.holds(q.headers["authorization"]):
            return refusal(401, "authError")
        if "maxResults" in q.query and q.gets_empty_page("pageToken"):
            return json_answer({"kind": "storage#objects", "nextPageToken": "empty"})
        q.shorten_page("maxResults")
        if q.method == "POST" and os.path.exists("hot"):
            os.remove("hot")
            return refusal(429, "rateLimitExceeded", "The object exceeded the rate limit for object mutation operations.")
        if q.method == "PATCH" and os.path.exists("humble"):
            return refusal(403, "insufficientPermissions")
        objects = re.findall(r"/b/[^/]+/o/[^/]+", q.path)
        if objects:
            self.check_conditions(q, objects)
        if "/rewriteTo/" in q.path and "destinationKmsKeyName" in q.query and "rewriteToken" not in q.query:
            return json_answer({"kind": "storage#rewriteResponse", "done": False, "rewriteToken": "go/on+"})
        if q.query.get("alt") != "media":
            q.headers.pop("accept-encoding", None)
        got = self.compose(q, objects[0]) if q.path.endswith("/compose") else q.send(self.port)
        if got.status == 200 and q.method == "POST":
            self.remember(q, got.json())
        if got.status == 200 and q.method == "GET" and objects and q.query.get("alt") != "media":
            kept = self.properties.get(got.json()["generation"], {})
            return json_answer(got.json() | {n: v for n, v in kept.items() if n != "acl" or q.query.get("projection") == "full"})
        return got
