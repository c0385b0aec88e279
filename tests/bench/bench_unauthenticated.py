"""Part of tools/bench rights: the memory used by unauthenticated clients that send as much as they are allowed to,
and stay connected."""

import os
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import PYTHON

HOST = "hostA"


def most_mib(build, program, connections):
    with Lab(f"bench-rights-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()) as lab:
        Cluster(lab, print).create_all(pool=False, fence=False)
        wait_until("the server runs", lambda: lab.services(HOST)["gantry-httpd"]["pid"], 20)
        script = str(Path(__file__).with_name("unauthenticated_load.py"))
        return float(lab.exec(HOST, [PYTHON, "-IB", script, program, str(connections)], timeout=600).stdout)


def memory_mib_250_unauthenticated(build):
    return most_mib(build, "clusterd", 250)


def httpd_mib_200_unauthenticated(build):
    return most_mib(build, "gantry-httpd", 200)
