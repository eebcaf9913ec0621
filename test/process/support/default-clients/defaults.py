"""Sends each line of stdin, "METHOD URL BODY", with the defaults of the named client, and prints the response."""

import sys
from http.client import HTTPConnection
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import Request, urlopen


def with_urllib(method, url, body):
    try:
        return urlopen(Request(url, body, method=method))
    except HTTPError as response:
        return response


def with_http_client(method, url, body):
    parts = urlsplit(url)
    connection = HTTPConnection(parts.netloc)
    connection.request(method, parts.path, body)
    return connection.getresponse()


send = {"urllib.request": with_urllib, "http.client": with_http_client}[sys.argv[1]]
for line in sys.stdin:
    method, url, body = line.rstrip("\n").split(" ", 2)
    response = send(method, url, body.encode() or None)
    print(response.status, response.read().decode().strip())
