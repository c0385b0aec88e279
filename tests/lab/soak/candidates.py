"""Candidates for the arguments of operations and faults, and conditions for them."""

from lab.soak.witness import init_pid

BOOLEANS = (False, True)
DOMAIN_NAMES = ("d1", "d2", "d3", "d4", "d5", "d6")  # few, so that features meet and names are reused


def domains(world):
    return list(world.view.domains)


def domains_in(*states):
    return lambda world: world.view.domains_in(*states)


running = domains_in("running")
stopped = domains_in("stopped")


def unused_names(world):
    return [name for name in DOMAIN_NAMES if name not in world.view.domains]


def hosts(world):
    return list(world.view.hosts)


def online_hosts(world):
    return [name for name, host in world.view.hosts.items() if host["state"] == "online"]


def intact_hosts(world):
    """Those that are online with their agent, and have no outage."""
    connected = (name for name in online_hosts(world) if world.view.hosts[name]["agent_connected"])
    return [name for name in connected if not world.outages.has_outage(name) and init_pid(world.lab, name)]


def dispensable_hosts(world):
    """The intact ones without which the cluster keeps its quorum."""
    roles, intact = {name: host["role"] for name, host in world.view.hosts.items()}, intact_hosts(world)
    voters = {name for name in intact if roles[name] == "member"}
    return [name for name in intact if 2 * len(voters - {name}) > sum(role != "worker" for role in roles.values())]


def other_hosts(world, domain):
    return [name for name in world.view.hosts if name != world.view.domains[domain]["host"]]


def pools(world):
    return list(world.view.pools)


def volumes(world):
    return list(world.view.volumes)


def no_faults(world):
    return not world.faults
