"""Looks at the cluster links of a lab's cluster."""

import json
import re

from .cluster import wait_until

CONDITIONS = ("link-down", "address-missing", "address-mismatch", "corosync-config-failing", "dlm-link-mismatch")


def link_states(cluster, seen_from=None):
    """{(host, link): state}"""
    return {(row["host"], row["link"]): row["state"] for row in cluster.json("host", "link", "list", host=seen_from)}


def wait_links_down(cluster, *down):
    """Until exactly these (host, link) are not up."""

    def reached():
        return {key for key, state in link_states(cluster).items() if state != "up"} == set(down)

    wait_until(f"these links are down: {down}", reached, 20, 0.5)


def conditions_of(cluster, host, seen_from=None):
    """{type: message} of the conditions that concern links and addresses."""
    shown = cluster.ctl("host", "show", host, "-o", "json", host=seen_from).stdout
    return {c["type"]: c["message"] for c in json.loads(shown)["conditions"] if c["type"] in CONDITIONS}


def wait_condition(cluster, host, kind):
    """Returns its message."""
    return wait_until(f"{host} has {kind}", lambda: conditions_of(cluster, host).get(kind), 20, 0.5)


def wait_no_conditions(cluster):
    def none():
        return not any(conditions_of(cluster, host) for host in cluster.hosts)

    wait_until("no host has a condition of its links", none, 20, 0.5)


def knet_links(cluster, host):
    """{(node id, link): (the node's address, whether it is connected)}, as the host's corosync has them."""
    links, node = {}, None
    for line in cluster.lab.exec(host, ["corosync-cfgtool", "-n"], check=False).stdout.splitlines():
        if found := re.match(r"nodeid: (\d+)", line):
            node = int(found[1])
        elif found := re.search(r"LINK: (\d).*->([^)]+)\)(.*)", line):
            links[node, int(found[1])] = found[2], "connected" in found[3].split()
    return links


def wait_knet_connected(cluster, members, links):
    """Until each member's corosync reaches the others on exactly so many links."""

    def connected(host):
        states = [up for _, up in knet_links(cluster, host).values()]
        return len(states) == links * (len(members) - 1) and all(states)

    wait_until(f"corosync has {links} links", lambda: all(map(connected, members)), 40, 0.3)
