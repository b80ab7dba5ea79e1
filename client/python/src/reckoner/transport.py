"""One request: to which node, with which token, trusting whom, and how often."""

import hashlib
import http.client
import json
import os
import random
import ssl
import time
import uuid
from urllib.parse import urlsplit

import urllib3

from .errors import ReckonerError, Unavailable, is_retried
from .forks import no_fork

# Every node's certificate has this name, wherever the node stands.
CLUSTER_NAME = "cluster.reckoner.internal"

# Offered with a fingerprint as an ALPN protocol, to choose among a node's authorities while its secret is rotated.
AUTHORITY_PROTOCOL = "reckoner-authority/"

# Seconds between two tries: at random up to a bound that doubles from the first to the second.
WAIT_MIN, WAIT_MAX = 0.02, 30.0


def authority_of(token: str) -> str | None:
    """The fingerprint of the authority that a token names; None where it is mistyped, or no token of ours."""
    body, _, check = token.rpartition("_")
    parts = body.split("_")
    is_whole = len(parts) == 4 and parts[0] == "rk" and hashlib.sha256(body.encode()).hexdigest()[:8] == check
    return parts[3] if is_whole else None


def fingerprint(certificate: bytes) -> str:
    """Of a certificate in DER: of its public key, which follows version, number, algorithm, issuer, dates and subject."""

    def split(der):
        size = der[1] & 0x7F if der[1] & 0x80 else 0
        end = 2 + size + (int.from_bytes(der[2 : 2 + size], "big") if size else der[1])
        return der[2 + size : end], der[end:]

    fields = split(split(certificate)[0])[0]
    if fields[:1] != b"\xa0":
        raise ValueError("the CA certificate is not an X.509 version 3 certificate")
    for _ in range(6):
        fields = split(fields)[1]
    return hashlib.sha256(split(fields)[0]).hexdigest()[:32]


def pause(tries: int, retry_after: str | None) -> float:
    """Seconds before the next try; the node's word wins."""
    if retry_after and retry_after.isdigit():
        return min(int(retry_after), WAIT_MAX)
    return random.uniform(0, min(WAIT_MAX, WAIT_MIN * 2 ** min(tries, 20)))


def with_key(headers: dict[str, str]) -> dict[str, str]:
    """Adds the idempotency key that all tries of one POST share. An id or reference in the request takes precedence."""
    return {"idempotency-key": uuid.uuid4().hex, **headers}


class Transport:
    """The way to a cluster. It may be shared by threads, and makes its connections anew after a fork."""

    def __init__(self, urls: list[str], token: str, authority_file: str | None):
        if token.startswith("rk_") and not authority_of(token):
            raise ValueError("the token is truncated or mistyped; copy it again")
        self._urls = [urlsplit(url if "://" in url else f"https://{url}") for url in urls]
        self._token, self._authority_file = token, authority_file
        self._turn, self._process, self._pools = 0, None, {}

    @no_fork()
    def once(self, verb: str, path: str, body: bytes | None, headers: dict, timeout: float = 60):
        """Status, JSON and `retry-after` of one try. Where nobody answers the status is 503.

        A file of the type that the header `accept` names is returned as bytes.
        """
        url = self._urls[self._turn % len(self._urls)]
        headers = {**headers, "authorization": f"Bearer {self._token}", "accept-encoding": "gzip"}
        try:
            limits = urllib3.Timeout(connect=min(3, timeout), read=timeout)
            answer = self._pool(url).urlopen(verb, url.path.rstrip("/") + path, body, headers, retries=False, timeout=limits)
            status, retry_after = answer.status, answer.headers.get("retry-after")
            if status == 200 and "accept" in headers and answer.headers.get("content-type") == headers["accept"]:
                return status, answer.data, retry_after
            data = json.loads(answer.data) if "json" in answer.headers.get("content-type", "") else None
        except (urllib3.exceptions.HTTPError, OSError, ValueError, IndexError) as error:
            status, retry_after, data = 503, None, {"reason": "UNAVAILABLE", "detail": f"{url.netloc}: {error}"}
        if not isinstance(data, dict):
            detail = f"{url.netloc} returned HTTP {status} without a JSON object; check that the URL is a Reckoner node"
            status, data = status if status >= 400 else 502, {"reason": "NO_NODE", "detail": detail}
        self._turn += status >= 500
        return status, data, retry_after

    def call(
        self, verb: str, path: str, body: bytes | None, headers: dict, patience: float, is_deadline: bool = False
    ) -> dict | bytes:
        """The answer, tried again for so many seconds. With `is_deadline`, a try that is under way also ends then."""
        deadline = time.monotonic() + patience
        headers = with_key(headers) if verb == "POST" else headers
        for tries in range(2**62):
            timeout = max(deadline - time.monotonic(), WAIT_MIN) if is_deadline else 60
            status, data, retry_after = self.once(verb, path, body, headers, timeout)
            if status < 300 or (status == 422 and "reason" not in data):
                return data
            wait = pause(tries, retry_after)
            if not is_retried(status) or time.monotonic() + wait > deadline:
                kind = Unavailable if is_retried(status) else ReckonerError
                error = kind(status, data.get("reason", ""), data.get("detail", ""), data.get("invalid"))
                error.request_id = data.get("request_id")
                raise error
            time.sleep(wait)

    def _pool(self, url):
        if self._process != os.getpid():
            self._process, self._pools = os.getpid(), {}
        if url not in self._pools:
            self._pools[url] = self._connect(url)
        return self._pools[url]

    def _connect(self, url):
        if url.scheme == "http":
            return urllib3.HTTPConnectionPool(url.hostname, url.port or 80, maxsize=8)
        host, port, pinned = url.hostname, url.port or 443, authority_of(self._token)
        if self._authority_file or not pinned:
            context = ssl.create_default_context(cafile=self._authority_file)
            return urllib3.HTTPSConnectionPool(host, port, maxsize=8, ssl_context=context)
        context = ssl.create_default_context(cadata=_fetch_authority(host, port, pinned))
        # urllib3 sets its own protocols for each connection, which would replace ours.
        context.set_alpn_protocols(["http/1.1", AUTHORITY_PROTOCOL + pinned])
        context.set_alpn_protocols = lambda protocols: None
        return urllib3.HTTPSConnectionPool(host, port, maxsize=8, ssl_context=context, server_hostname=CLUSTER_NAME)


def _fetch_authority(host: str, port: int, pinned: str) -> bytes:
    """Asks a stranger, without the token: only the fingerprint makes its answer worth anything."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection(host, port, timeout=3, context=context)
    try:
        connection.request("GET", f"/v1/authority?fingerprint={pinned}", headers={"host": "localhost"})
        der = ssl.PEM_cert_to_DER_cert(connection.getresponse().read(8192).decode())
    except http.client.HTTPException as error:
        raise ValueError(f"the server is not a Reckoner node: {error!r}") from error
    finally:
        connection.close()

    # Whatever stands behind the first certificate would be trusted too.
    if der[:2] != b"\x30\x82" or len(der) != 4 + int.from_bytes(der[2:4], "big") or fingerprint(der) != pinned:
        raise ValueError("the server does not belong to the token's cluster; if you use a TLS proxy, set RECKONER_CA")
    return der
