"""Serves localstripe, an independent imitation of Stripe, on the loopback port in the first argument."""

import sys
from typing import Any

import tools

web: Any = tools.module("aiohttp.web")
resources: Any = tools.module("localstripe.resources")
server: Any = tools.module("localstripe.server")
unflatten = server.unflatten_data


def without_unsupported(form: Any) -> Any:
    """Stripe documents these two parameters, but localstripe rejects them."""
    return {name: value for name, value in unflatten(form).items() if name not in ("off_session", "types")}


server.unflatten_data = without_unsupported
resources.Store.dump_to_disk = lambda _: None
web.run_app(server.app, host="127.0.0.1", port=int(sys.argv[1]))
