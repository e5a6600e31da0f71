# SPDX-License-Identifier: Apache-2.0
"""What openapi.json promises, held against the answers that tests get. http_client.py asks for every one."""
import json
import re
from pathlib import Path
from typing import Any, Iterator, NamedTuple, Optional

import jsonschema

DOCUMENT = Path(__file__).resolve().parents[2] / "src" / "http" / "routes" / "openapi.json"
METHODS = ("get", "put", "post", "delete")
# What `default` stands for: any request can be told this, and no route has to say so.
ANY_REQUEST = {307, 400, 401, 403, 411, 413, 414, 415, 417, 424, 429, 431, 501, 505}


class Operation(NamedTuple):
    method: str
    path: str  # as the document has it: /v1/counters/{name}
    responses: dict[str, dict]


def resolve(document: dict, value: Any) -> Any:
    """With what its references name in their places, and nothing allowed in an answer that has no name there."""
    if isinstance(value, list):
        return [resolve(document, item) for item in value]
    if not isinstance(value, dict):
        return value
    if "$ref" in value:
        target = document
        for step in value["$ref"].removeprefix("#/").split("/"):
            target = target[step]
        return resolve(document, {**target, **{key: item for key, item in value.items() if key != "$ref"}})
    found = {key: resolve(document, item) for key, item in value.items()}
    if found.get("type") == "object" and "properties" in found:
        found.setdefault("additionalProperties", False)
    return found


def pattern_of(path: str) -> re.Pattern:
    return re.compile("/".join("[^/]+" if part.startswith("{") else re.escape(part) for part in path.split("/")))


def media_of(headers) -> Optional[str]:
    value = headers.get("Content-Type")
    return value.split(";")[0] if value else None


class Contract:
    def __init__(self, document: dict):
        self.document = document
        self.paths = {path: pattern_of(path) for path in document["paths"]}
        self.operations = {
            (method.upper(), path): Operation(method.upper(), path, resolve(document, item[method]["responses"]))
            for path, item in document["paths"].items() for method in METHODS if method in item}
        self.validators: dict[tuple, jsonschema.Draft202012Validator] = {}
        self.seen: set[tuple[str, str, int]] = set()

    def promised(self) -> Iterator[tuple[str, str, int]]:
        for operation in self.operations.values():
            for status in operation.responses:
                if status != "default":
                    yield operation.method, operation.path, int(status)

    def path_of(self, target: str) -> Optional[str]:
        path = target.split("?")[0]
        # The longest pattern: /v1/cluster/leave is no member.
        return max((known for known, pattern in self.paths.items() if pattern.fullmatch(path)), key=len, default=None)

    def methods_of(self, path: str) -> set[str]:
        methods = {method for method, known in self.operations if known == path}
        return methods | ({"HEAD"} if "GET" in methods else set())

    def check_value(self, key: tuple, schema: dict, value: Any) -> None:
        """The key is the schema's name, by which what was made of it is found again."""
        if key not in self.validators:
            self.validators[key] = jsonschema.Draft202012Validator(schema)
        error = jsonschema.exceptions.best_match(self.validators[key].iter_errors(value))
        assert error is None, error

    def check_event(self, kind: str, data: Any) -> None:
        """Of GET /v1/watch, as its description has them."""
        assert kind in ("value", "hash", "skipped", "key", "resync"), kind
        if kind == "value" or (kind == "key" and data.get("exists", True)):
            name = "WatchedCounter" if kind == "value" else "Key"
            schema = resolve(self.document, self.document["components"]["schemas"][name])
            self.check_value((kind,), schema, data)

    def check_body(self, key: tuple[str, str, str], content: dict, answer) -> None:
        media = media_of(answer.headers)
        assert media in content, f"{media} is not promised, but {set(content)}"
        if media.endswith("json"):
            self.check_value((*key, media), content[media]["schema"], json.loads(answer.body))

    def check_loading(self, method: str, path: Optional[str], answer, response: str = "Refused") -> None:
        self.seen.add((method, path, 503))
        if method != "HEAD":
            refused = resolve(self.document, self.document["components"]["responses"][response])
            self.check_body(("", "", "503"), refused["content"], answer)

    def check(self, method: str, target: str, answer) -> None:
        """Fails when this answer to this request was not promised."""
        path = self.path_of(target)
        if answer.status == 503 and media_of(answer.headers) == "application/problem+json":
            if method == "HEAD" or answer.json["type"].endswith(("loading", "no-replicas")):  # any route can say this
                self.check_loading(method, path, answer)
                return
        if answer.status == 503 and target.startswith("/v1/redis") and b"the node is loading" in answer.body:
            self.check_loading(method, path, answer, "RedisRefused")
            return
        if answer.status == 503 and b'"error":"NOREPLICAS ' in answer.body:  # in the basic API's error format
            return
        if (method, path, answer.status) == ("GET", "/count", 503):  # `loading`, in this route's error format
            assert "still receiving" in answer.json["error"] or "in a power loss" in answer.json["error"]
            return
        if (method, path, answer.status) == ("OPTIONS", "/readyz", 503):
            return
        if path is None:
            assert answer.status in ANY_REQUEST | {404, 405}, f"{target} is not in {DOCUMENT.name}"
            return
        if answer.status == 405 or (method, answer.status) == ("OPTIONS", 204):
            allowed = set(answer.headers["Allow"].split(", "))
            assert allowed == self.methods_of(path) and method not in allowed, allowed
            return
        asked = "GET" if method == "HEAD" else method
        operation = self.operations.get((asked, path))
        if operation is None:
            assert answer.status in ANY_REQUEST, "neither the method is promised nor that it is refused"
            return
        status = str(answer.status)
        if status not in operation.responses:
            assert answer.status in ANY_REQUEST, f"{status} is not promised"
            status = "default"
        self.seen.add((asked, path, answer.status))
        content = operation.responses[status].get("content", {})
        if method == "HEAD" or not content:
            assert answer.body == b"" and (media_of(answer.headers) in content if content else True)
            return
        self.check_body((asked, path, status), content, answer)


CONTRACT = Contract(json.loads(DOCUMENT.read_text(encoding="utf-8")))
