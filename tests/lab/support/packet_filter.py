"""Loses selected packets, where a cut cable would lose all."""

import contextlib


@contextlib.contextmanager
def dropped(cluster, host, matches):
    """The host drops the incoming packets that one of these nft expressions matches."""
    rules = "".join(f"{match} drop; " for match in matches)
    table = f"table inet lag {{ chain input {{ type filter hook input priority 0; {rules} }}; }}"
    cluster.lab.exec(host, ["nft", "-f", "-"], input=table)
    try:
        yield
    finally:
        cluster.lab.exec(host, ["nft", "delete", "table", "inet", "lag"])
