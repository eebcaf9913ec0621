#!/usr/bin/env python3
"""A small Flotilla client that uses only the standard library. client.sh has the same commands.

    python3 client.py URLS put KEY VALUE
    python3 client.py URLS increment KEY
    python3 client.py URLS watch PREFIX
    python3 client.py URLS lock NAME KEY    # holds the lock until it has written a line of stdin to KEY

URLS is a comma-separated list, such as http://localhost:7001,http://localhost:7002. For a secure cluster, set
FLOTILLA_TOKEN to a token and SSL_CERT_FILE to its ca.pem.
"""

import json
import os
import sys
import threading
import time
import uuid
from collections import deque
from contextlib import contextmanager, suppress
from http.client import HTTPException
from queue import Queue
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

servers = deque()  # The first one gets the requests.

# A broken connection, a timeout, or a response that is cut off or comes from a proxy.
NO_RESPONSE = (OSError, HTTPException, json.JSONDecodeError)


class Problem(Exception):
    """An error response from a node."""

    def __init__(self, problem):
        super().__init__(f"{problem['code']}: {problem['detail']}")
        self.code = problem["code"]
        self.transient = problem["retryable"] or problem["outcome"] == "unknown"


def leave(server):
    """Moves on from a node that has failed, unless another thread already has."""
    if servers[0] == server:
        servers.rotate(-1)


def send(server, method, path, body, headers, timeout=15):
    """Makes one attempt, and returns the open response."""
    headers = dict(headers)
    if os.environ.get("FLOTILLA_TOKEN"):
        headers["Authorization"] = "Bearer " + os.environ["FLOTILLA_TOKEN"]
    try:
        # The default timeout exceeds the node's own, the wait for a lock, and the time between a watch's bookmarks.
        return urlopen(Request(server + path, body, headers, method=method), timeout=timeout)
    except HTTPError as error:
        raise Problem(json.load(error)) from None


def request(method, path, body=None, headers=None):
    """Returns the body and headers of the response. A write is applied at most once, however many attempts it takes."""
    headers = {"Idempotency-Key": str(uuid.uuid4()), **(headers or {})}
    for _ in range(10):
        server = servers[0]
        try:
            with send(server, method, path, body, headers) as response:
                return response.read(), response.headers
        except Problem as problem:
            if not problem.transient or problem.code == "lock_held":
                raise
            last_error = problem
        except NO_RESPONSE as error:
            last_error = error
        leave(server)
        time.sleep(1)
    raise TimeoutError(f"Gave up. A write may have been applied. Last error: {last_error}")


def post(path, document):
    body, _ = request("POST", path, json.dumps(document).encode(), {"Content-Type": "application/json"})
    return json.loads(body)


def key_path(key):
    return "/v1/kv/" + quote(key, safe="")


def get(key):
    """Returns the value and its ETag, or None twice."""
    try:
        value, headers = request("GET", key_path(key))
        return value.decode(), headers["ETag"]
    except Problem as problem:
        if problem.code != "key_not_found":
            raise
        return None, None


def put(key, value, condition=None):
    # Without a Content-Type, urllib would label the value as a form.
    headers = {"Content-Type": "text/plain; charset=utf-8", **(condition or {})}
    request("PUT", key_path(key), value.encode(), headers)


def update(key, change):
    """Compare-and-set: replaces the value by change(value), and starts again if another client wrote first."""
    while True:
        value, etag = get(key)
        changed = change(value)
        try:
            put(key, changed, {"If-Match": etag} if etag else {"If-None-Match": "*"})
            return changed
        except Problem as problem:
            if problem.code != "precondition_failed":
                raise


def watch(prefix):
    """Yields the current entries, "synced", and then every change. After cursor_expired, discard them and call again."""
    headers = {"Accept": "application/x-ndjson"}
    while True:
        server = servers[0]
        try:
            with send(server, "GET", "/v1/watch?initial=true&prefix=" + quote(prefix), None, headers) as stream:
                for event in map(json.loads, stream):
                    if event["event"] == "end":
                        raise Problem(event["data"])
                    headers["Last-Event-ID"] = event["cursor"]
                    if event["event"] != "bookmark":
                        yield event
        except Problem as problem:
            if not problem.transient:
                raise
            print(f"Reconnecting: {problem}", file=sys.stderr)
        except NO_RESPONSE as error:
            print(f"Reconnecting: {error}", file=sys.stderr)
        leave(server)
        time.sleep(1)


@contextmanager
def lock(name, on_lost=lambda: print("The lock was lost.", file=sys.stderr)):
    """Waits for the lock, and holds it for the block. If it is lost, another thread calls on_lost.

    A paused process learns of that too late, so write with fenced_put.
    """
    lease = post("/v1/leases", {"ttl": "10s"})["id"]
    done = threading.Event()
    threading.Thread(target=keep_alive, args=(lease, done, on_lost), daemon=True).start()
    try:
        yield acquire(name, lease)
    finally:
        done.set()
        # Revoking the lease releases the lock. If that fails, the lease expires.
        with suppress(Problem, *NO_RESPONSE):
            send(servers[0], "DELETE", f"/v1/leases/{lease}", None, {}, timeout=5).close()


def keep_alive(lease, done, on_lost):
    """Renews the lease until done is set. The last attempt ends before the lease's 10 seconds do."""
    renewed_at = time.monotonic()
    while not done.is_set() and time.monotonic() - renewed_at < 7:
        server, sent_at = servers[0], time.monotonic()
        try:
            # The short timeout leaves time for other nodes if this one is frozen.
            send(server, "POST", f"/v1/leases/{lease}/keepalive", None, {}, timeout=2).close()
            renewed_at = sent_at
            done.wait(2)
        except (Problem, *NO_RESPONSE) as error:
            if isinstance(error, Problem) and not error.transient:
                break
            leave(server)
            done.wait(0.2)
    if not done.is_set():
        on_lost()


def acquire(name, lease):
    while True:
        try:
            return post("/v1/locks/" + quote(name, safe=""), {"lease": lease, "wait": "2s", "stay": True})
        except Problem as problem:
            if problem.code != "lock_held":
                raise


def fenced_put(grant, key, value):
    """Writes only while the lock is still held, and returns whether it was."""
    return post("/v1/txn", {
        "compare": [{"key": grant["key"], "revision": grant["token"]}],
        "then": [{"op": "put", "key": key, "value": value}],
    })["succeeded"]


def write_under_lock(name, key):
    lines = Queue()  # Receives a line of stdin, or None if the lock is lost first.
    with lock(name, on_lost=lambda: lines.put(None)) as grant:
        print("fencing token", grant["token"], flush=True)
        # The read is unbuffered, because Python cannot exit cleanly while a thread holds the buffer.
        threading.Thread(target=lambda: lines.put(sys.stdin.buffer.raw.readline()), daemon=True).start()
        line = lines.get()
        if line == b"":
            sys.exit("The input was empty, so nothing was written.")
        if line is None or not fenced_put(grant, key, line.decode().rstrip("\r\n")):
            sys.exit("The lock was lost, so nothing was written.")


def main(arguments):
    match arguments:
        case ["put", key, value]:
            put(key, value)
        case ["increment", key]:
            print(update(key, lambda value: str(int(value or 0) + 1)))
        case ["watch", prefix]:
            for event in watch(prefix):
                data = event.get("data", {})
                print(event["event"], *(data[field] for field in ("key", "value") if field in data), flush=True)
        case ["lock", name, key]:
            write_under_lock(name, key)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    servers.extend("".join(sys.argv[1:2]).split(","))
    try:
        main(sys.argv[2:])
    except (Problem, TimeoutError) as failure:
        sys.exit(str(failure))
