"""Runs in a host for tools/bench api: creates domains, and prints the time of each kind of query in ms, the CPU usage
of a scrape of /metrics, and the memory of gantry-httpd and clusterd for STREAMS idle event streams.

api_load.py create TOKEN FIRST END | rate TOKEN | measure TOKEN RUNS | lists TOKEN RUNS
"""

import http.client
import json
import re
import resource
import ssl
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ONES = 20  # requests for one domain in a run
RATE_ROUNDS = 100
CREATORS = 8
SCRAPES = 20
STREAMS = 1000
PROGRAMS = ("gantry-httpd", "clusterd")


class Server:
    def __init__(self, token):
        tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
        tls.check_hostname = False
        self.connection = http.client.HTTPSConnection("127.0.0.1", 8443, context=tls)
        self.headers = {"Authorization": f"Bearer {token}"}

    def send(self, method, path, body=None):
        self.connection.request(method, path, json.dumps(body) if body else None, self.headers)
        reply = self.connection.getresponse()
        text = reply.read()
        if reply.status != 200:
            raise SystemExit(f"{method} {path}: {reply.status} {text.decode()}")
        return text

    def request(self, method, path, body=None):
        return json.loads(self.send(method, f"/api/v1/{path}", body))


def spec(number):
    memory = 64 << 20
    return {"name": f"d{number}", "uuid": str(uuid.uuid4()), "memory_bytes": memory, "max_memory_bytes": memory,
            "vcpus": 1, "max_vcpus": 1}


def ms(action, times=1):
    began = time.monotonic()
    for _ in range(times):
        action()
    return (time.monotonic() - began) * 1000 / times


def clusterctl(*arguments):
    subprocess.run(["clusterctl", *arguments, "-o", "json"], check=True, stdout=subprocess.DEVNULL)


def process(program):
    """Its directory in /proc."""
    for status in Path("/proc").glob("[0-9]*/status"):
        if status.read_text().startswith(f"Name:\t{program}\n"):
            return status.parent
    raise SystemExit(f"{program} does not run")


def memory_mib(program):
    """What it alone has: no libraries."""
    return int(re.search(r"RssAnon:\s+(\d+)", (process(program) / "status").read_text())[1]) / 1024


def processor_ms():
    """What PROGRAMS have taken, all threads together."""
    threads = [path for program in PROGRAMS for path in process(program).glob("task/*/schedstat")]
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e6


def scrape_ms(server):
    before = processor_ms()
    for _ in range(SCRAPES):
        assert b"gantry_domain_state" in server.send("GET", "/metrics")
    return (processor_ms() - before) / SCRAPES


def streams(token):
    resource.setrlimit(resource.RLIMIT_NOFILE, (STREAMS + 100,) * 2)
    before = [memory_mib(program) for program in PROGRAMS]
    kept = []
    for _ in range(STREAMS):
        server = Server(token)
        server.connection.request("GET", "/api/v1/stream?after=999999999", headers=server.headers)
        reply = server.connection.getresponse()
        if reply.status != 200:
            raise SystemExit(f"stream {len(kept)}: {reply.status} {reply.read().decode()}")
        kept.append((server, reply))
    return {f"{program}_streams_mib": [memory_mib(program) - was] for program, was in zip(PROGRAMS, before)}


def create(token, first, end):
    """Creates the stopped domains with these numbers."""

    def part(offset):
        server = Server(token)
        for number in range(first + offset, end, CREATORS):
            server.request("POST", "domains", {"spec": spec(number)})

    with ThreadPoolExecutor(CREATORS) as pool:
        list(pool.map(part, range(CREATORS)))
    assert len(Server(token).request("GET", "domains")) == end


def rate(token):
    """Returns the requests per second of a client that reads one domain and changes it."""
    server = Server(token)

    def read_and_change():
        server.request("GET", "domains/d7")
        server.request("POST", "domains/d7/labels", {"labels": [f"run={uuid.uuid4()}"]})

    return 2000 / ms(read_and_change, RATE_ROUNDS)


def measure(token, runs):
    server = Server(token)
    times = {"list_ms": [], "clusterctl_list_ms": [], "one_ms": [], "clusterctl_one_ms": [], "scrape_cpu_ms": []}
    for _ in range(runs):
        times["list_ms"].append(ms(lambda: server.request("GET", "domains")))
        times["clusterctl_list_ms"].append(ms(lambda: clusterctl("list")))
        times["one_ms"].append(ms(lambda: server.request("GET", "domains/d7"), ONES))
        times["clusterctl_one_ms"].append(ms(lambda: clusterctl("list", "d7")))
        times["scrape_cpu_ms"].append(scrape_ms(server))
    return times | streams(token)


def lists(token, runs):
    server = Server(token)
    paths = {"hosts_ms": "/api/v1/hosts", "domains_ms": "/api/v1/domains", "metrics_ms": "/metrics"}
    return {name: [ms(lambda: server.send("GET", path)) for _ in range(runs)] for name, path in paths.items()}


job = {"create": create, "rate": rate, "measure": measure, "lists": lists}[sys.argv[1]]
print(json.dumps(job(sys.argv[2], *map(int, sys.argv[3:]))))
