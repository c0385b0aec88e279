"""Runs in a host for tools/bench api: prints the times of queries of the usage history in ms, for each range: once
without the kernel's cache, and then with the file in it, as on a host that has written it and has memory to spare.

usage_queries.py TOKEN DOMAINS RUNS
"""

import http.client
import json
import os
import ssl
import sys
import time

FILE = "/var/lib/gantry/usage.db"
RANGES = ("1h", "1d", "7d", "31d", "366d")


def drop_cache():
    fd = os.open(FILE, os.O_RDONLY)
    os.fsync(fd)
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(fd)


def fill_cache():
    with open(FILE, "rb") as file:
        while file.read(1 << 20):
            pass


def main():
    token, domains, runs = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
    tls.check_hostname = False
    server = http.client.HTTPSConnection("127.0.0.1", 8443, context=tls)

    def timed_get(path):
        began = time.monotonic()
        server.request("GET", f"/api/v1/{path}", headers={"Authorization": f"Bearer {token}"})
        text = server.getresponse().read()
        return (time.monotonic() - began) * 1000, json.loads(text)

    def history(number, since):
        took, reply = timed_get(f"domains/d{number % domains}/usage?since={since}")
        assert reply["cpu_percent"].count(None) < len(reply["cpu_percent"]) / 4, reply
        return took

    times = {}
    timed_get("cluster")  # connects
    for since in RANGES:
        drop_cache()
        times[f"usage_cold_{since}_ms"] = [history(0, since)]
    fill_cache()
    for since in RANGES:
        took, totals = timed_get(f"cluster/usage?since={since}")
        assert len(totals["domains"]) == domains
        times[f"usage_totals_{since}_ms"] = [took]
        times[f"usage_{since}_ms"] = [history(1 + run * 37, since) for run in range(runs)]
    print(json.dumps(times))


main()
