"""tools/bench api: the HTTPS API compared with clusterctl, with a thousand stopped domains.

`GET /domains` beside `clusterctl list -o json`; and one domain asked for again and again over a kept connection, beside
as many starts of clusterctl. In turn, on the same host; what a scrape of /metrics costs, too. Then the memory of a
thousand idle streams of events.
`api.rate_to_before` compares reads and changes per second with the build of 2026-12-22, which had no audit log.
Each of the thousand domains also gets the usage history of a whole year: the size of that file, and the time for one
domain's history over HTTPS, in the slowest range. `history.query_ms` has the file in the kernel's cache,
`history.query_cold_ms` has not. All this is the part `http`.

The part `web` loads the console in a browser with 20, 1,000 and 10,000 domains, in turn with the build of 2026-12-31,
which had tabs and no compression. `web.first_load_bytes_to_before` is the worst ratio of the three.
The part `remote` compares `clusterctl list` after a login with the same on the socket; the network adds no delay.
The part `tofu` is in bench_tofu.py.
"""

import contextlib
import itertools
import json
import os
import re
import subprocess
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import PYTHON

from .bench_log import STATE_DIR, middle
from .bench_sim import BaselineCluster, build_old
from .bench_tofu import bench_tofu

FEW_DOMAINS, DOMAINS, MANY_DOMAINS = 20, 1000, 10000
WEB_BEFORE = "26a0f35c70c6184d68ec02521688be76a8941d89"
BEFORE = "6f45fef3a4c555036499d1c4dc53062d4a4e3e23"
TARGETS = ("clusterd/daemon/clusterd", "agent/daemon/gantry-agent", "clusterctl/clusterctl", "httpd/gantry-httpd")
WEB_TARGETS = (*TARGETS[:3], "api/httpd/gantry-httpd")
HOST = "hostA"
AT_LEAST = {"rate_to_clusterctl": 5, "api.rate_to_before": 1.0}
AT_MOST = {
    "list_to_clusterctl_1000": 2,
    "remote.list_to_local_1000": 2,
    "tofu.apply_20_to_clone": 2,
    "web.usable_s_1000": 0.5,
    "web.usable_s_10000": 1.5,
    "web.usable_10000_to_before": 1.0,
    "web.first_load_bytes_to_before": 0.4,
    "history.disk_mib_year_1000_domains": 500,
    "history.query_ms": 50,
    "scrape_cpu_ms": 50,
    "gantry-httpd_streams_mib": 30,
}
PASSWORD = "not-a-secret"


def run_script(cluster, name, *arguments):
    script = str(Path(__file__).with_name(name))
    return json.loads(cluster.lab.exec(HOST, [PYTHON, "-IB", script, *map(str, arguments)], timeout=600).stdout)


@contextlib.contextmanager
def one_host(name, build, kind=Cluster, domains=DOMAINS):
    """Yields a cluster with so many stopped domains, and the token of an administrator."""
    with Lab(f"bench-{name}-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()) as lab:
        cluster = kind(lab, print)
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("user", "add", "bench", "--no-password")  # the baseline has no "create"
        cluster.ctl("grant", "bench", "admin")
        token = cluster.ctl("token", "create", "bench", "--user", "bench").stdout.strip()
        wait_until("the server runs", lambda: lab.services(HOST)["gantry-httpd"]["pid"], 20)
        run_script(cluster, "api_load.py", "create", token, 0, domains)
        yield cluster, token


def rates(cluster, token, runs):
    """Returns the requests per second of this build and of the baseline, measured in turn."""
    with one_host("before", build_old(cluster.lab.build, BEFORE, *TARGETS), BaselineCluster) as before:
        pairs = [[run_script(c, "api_load.py", "rate", t) for c, t in ((cluster, token), before)] for _ in range(runs)]
    return {"rate": [now for now, _ in pairs], "rate_before": [before for _, before in pairs]}


def usage_history(cluster, build, token, runs):
    """Returns the figures, and the times of all queries."""
    path = cluster.lab.host_path(HOST, "/var/lib/gantry/usage.db")
    domains = "".join(f"{d['spec']['uuid']} {d['created_ms']}\n" for d in cluster.json("list"))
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


def bench_http(build, runs):
    with one_host("api", build) as (cluster, token):
        # The rates come first, while this cluster is as new as the baseline's.
        times = rates(cluster, token, runs) | run_script(cluster, "api_load.py", "measure", token, runs)
        history, queries = usage_history(cluster, build, token, runs)
    result = {name: middle(values, 2) for name, values in times.items()}
    result["list_to_clusterctl_1000"] = round(result["list_ms"] / result["clusterctl_list_ms"], 2)
    result["rate_to_clusterctl"] = round(result["clusterctl_one_ms"] / result["one_ms"], 1)
    result["figures"] = {"api.rate_to_before": round(result["rate"] / result["rate_before"], 2)} | history
    result["runs"] = times | queries
    return result


def load_console(clusters, runs):
    """Returns for each cluster the times in s of its slower page, and the median of the bytes of its first page."""
    rounds = [[run_script(one, "web_load.py", "anna", PASSWORD, 3) for one in clusters] for _ in range(0, runs, 3)]
    results = []
    for loads in zip(*rounds):
        pages = [[time for load in loads for time in load["seconds"][page]] for page in loads[0]["seconds"]]
        results.append((max(pages, key=middle), middle([load["bytes"] for load in loads])))
    return results


def bench_web(build, runs):
    old = build_old(build, WEB_BEFORE, *WEB_TARGETS).absolute()
    subprocess.run([old.parent / "source/tools/build", "--web", old], check=True, capture_output=True)
    figures, times, ratios = {}, {}, []
    with one_host("web", build, domains=0) as now, one_host("web-before", old, domains=0) as before:
        for cluster, _ in (now, before):
            cluster.put_file(HOST, "/run/password", PASSWORD + "\n")
            cluster.ctl("user", "create", "anna", "--password-file", "/run/password")
            cluster.ctl("grant", "anna", "viewer")
        for first, count in itertools.pairwise((0, FEW_DOMAINS, DOMAINS, MANY_DOMAINS)):
            for cluster, token in (now, before):
                run_script(cluster, "api_load.py", "create", token, first, count)
            (seconds, size), (old_seconds, old_size) = load_console((now[0], before[0]), runs)
            figures[f"web.usable_s_{count}"] = middle(seconds, 2)
            figures[f"web.usable_{count}_to_before"] = round(middle(seconds) / middle(old_seconds), 2)
            figures |= {f"web.first_load_bytes_{count}": size, f"web.first_load_bytes_{count}_before": old_size}
            times |= {f"web_{count}": seconds, f"web_{count}_before": old_seconds}
            ratios.append(size / old_size)
    return {"figures": figures | {"web.first_load_bytes_to_before": round(max(ratios), 2)}, "runs": times}


def bench_remote(build, runs):
    with one_host("remote", build) as (cluster, token):
        times = run_script(cluster, "remote_list.py", token, runs)
    figures = {name: middle(values, 2) for name, values in times.items()}
    figures["remote.list_to_local_1000"] = round(figures["remote.list_ms"] / figures["remote.local_list_ms"], 2)
    return {"figures": figures, "runs": times}


PARTS = {"http": bench_http, "web": bench_web, "remote": bench_remote, "tofu": bench_tofu}


def bench_api(build, runs, only):
    os.environ.setdefault("GANTRY_LAB_DIR", STATE_DIR)
    result = {"figures": {}, "runs": {}}
    for part in (PARTS[name](build, runs) for name in only or PARTS):
        result |= part | {key: result[key] | part[key] for key in ("figures", "runs")}
    for name, value in (result | result["figures"]).items():
        if least := AT_LEAST.get(name):
            print(f"{name}: {value} (at least {least}: {'reached' if value >= least else 'NOT reached'})")
        if most := AT_MOST.get(name):
            print(f"{name}: {value} (at most {most}: {'reached' if value <= most else 'NOT reached'})")
    return result
