"""tools/bench api: the HTTPS API compared with clusterctl, with a thousand stopped domains.

`GET /domains` beside `clusterctl list -o json`; and one domain asked for again and again over a kept connection, beside
as many starts of clusterctl. In turn, on the same host; what a scrape of /metrics costs, too. Then the memory of a
thousand idle streams of events, and the web console's pages in a browser. At last each domain gets the usage
history of a whole year: the size of that file, and the time for one domain's history over HTTPS, in the slowest range.
"""

import json
import os
import re
import subprocess
from pathlib import Path

from . import Lab
from .bench_log import middle
from .cluster import Cluster, wait_until
from .layout import PYTHON

DOMAINS = 1000
HOST = "hostA"
LIST_TIMES, RATE_TIMES, STREAMS_MIB, USABLE_S, SCRAPE_MS = 2, 5, 30, 1, 50
HISTORY_MIB, HISTORY_MS = 500, 50
PASSWORD = "not-a-secret"


def run_script(cluster, name, *arguments):
    script = str(Path(__file__).with_name(name))
    return json.loads(cluster.lab.exec(HOST, [PYTHON, "-IB", script, *map(str, arguments)], timeout=600).stdout)


def usage_history(cluster, build, token, runs):
    """Returns the figures, and the times of all queries."""
    path = cluster.lab.host_path(HOST, "/var/lib/gantry/usage.db")
    domains = "".join(f"{domain['uuid']} {domain['created_ms']}\n" for domain in cluster.json("list"))
    cluster.lab.service(HOST, "stop", "clusterd")
    subprocess.run([Path(build) / "tests/bench/usage_load", path], input=domains, text=True, check=True)
    cluster.lab.service(HOST, "start", "clusterd")
    cluster.wait_quorate()
    times = run_script(cluster, "usage_queries.py", token, DOMAINS, runs)
    size = sum(file.stat().st_size for file in path.parent.glob(f"{path.name}*"))

    def slowest(pattern):
        return round(max(middle(values) for name, values in times.items() if re.fullmatch(pattern, name)), 1)

    return {
        "history.disk_mib_year_1000_domains": round(size / 2**20),
        "history.query_ms": slowest(r"usage_\d+._ms"),
        "history.query_cold_ms": slowest(r"usage_cold_.*"),
        "history.totals_ms": slowest(r"usage_totals_.*"),
    }, times


def bench_api(build, runs):
    with Lab(f"bench-api-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("user", "add", "bench", "--no-password")
        cluster.ctl("grant", "bench", "admin")
        token = cluster.ctl("token", "create", "bench", "--user", "bench").stdout.strip()
        wait_until("the server runs", lambda: lab.services(HOST)["gantry-httpd"]["pid"], 20)
        cluster.put_file(HOST, "/run/password", PASSWORD + "\n")
        cluster.ctl("user", "add", "anna", "--password-file", "/run/password")
        cluster.ctl("grant", "anna", "viewer")
        times = run_script(cluster, "api_load.py", token, DOMAINS, runs)
        pages = run_script(cluster, "web_load.py", "anna", PASSWORD, runs)
        history, queries = usage_history(cluster, build, token, runs)
    result = {name: middle(values, 2) for name, values in times.items()}
    result["list_to_clusterctl_1000"] = round(result["list_ms"] / result["clusterctl_list_ms"], 2)
    result["rate_to_clusterctl"] = round(result["clusterctl_one_ms"] / result["one_ms"], 1)
    usable_s = round(max(map(middle, pages.values())), 2)
    result["figures"] = {"web.usable_s_1000": usable_s} | history
    result["runs"] = times | pages | queries
    rate = result["rate_to_clusterctl"]
    print(f"rate_to_clusterctl: {rate} (at least {RATE_TIMES}: {'reached' if rate >= RATE_TIMES else 'NOT reached'})")
    for name, value, most in (
        ("list_to_clusterctl_1000", result["list_to_clusterctl_1000"], LIST_TIMES),
        ("web.usable_s_1000", usable_s, USABLE_S),
        ("scrape_cpu_ms", result["scrape_cpu_ms"], SCRAPE_MS),
        ("history.disk_mib_year_1000_domains", history["history.disk_mib_year_1000_domains"], HISTORY_MIB),
        ("history.query_ms", history["history.query_ms"], HISTORY_MS),
        ("gantry-httpd_streams_mib", result["gantry-httpd_streams_mib"], STREAMS_MIB),
    ):
        print(f"{name}: {value} (at most {most}: {'reached' if value <= most else 'NOT reached'})")
    return result
