"""Requests and answers. Names of headers keep their case."""
import dataclasses
import http.client
import json
import os
import urllib.parse

from requests.structures import CaseInsensitiveDict

HOP = "connection", "keep-alive", "transfer-encoding", "expect"


@dataclasses.dataclass
class Answer(Exception):
    status: int
    body: bytes = b""
    headers: dict = dataclasses.field(default_factory=dict)

    def json(self):
        return json.loads(self.body)


def json_answer(value, status=200):
    return Answer(status, json.dumps(value).encode(), {"content-type": "application/json"})


class Request:
    def __init__(self, method, target, headers=(), body=b""):
        self.method, self.target, self.body = method, target, body
        self.headers = CaseInsensitiveDict({n: v for n, v in dict(headers).items() if n.lower() not in HOP})
        self.path, _, query = target.partition("?")
        self.query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))

    def gets_empty_page(self, token):
        """With the file "sparse", the first page has no names and the token "empty", which then stands for the start."""
        if self.query.get(token) == "empty":
            del self.query[token]
            self.target = self.target.replace(f"&{token}=empty", "")
            return False
        return token not in self.query and os.path.exists("sparse")

    def shorten_page(self, count):
        """With the file "short", a page of a flat listing has at most 20 keys."""
        if os.path.exists("short") and "delimiter" not in self.query and int(self.query.get(count, 0)) > 20:
            self.target = self.target.replace(f"{count}={self.query[count]}", f"{count}=20")
            self.query[count] = "20"

    def send(self, port):
        connection = http.client.HTTPConnection("127.0.0.1", port)
        connection.request(self.method, self.target, self.body or None, dict(self.headers))
        got = connection.getresponse()
        answer = Answer(got.status, got.read(), CaseInsensitiveDict({n: v for n, v in got.getheaders() if n.lower() not in HOP}))
        connection.close()
        return answer
