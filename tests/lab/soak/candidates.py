"""Candidates for the arguments of operations and faults, and conditions for them."""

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


def other_hosts(world, domain):
    return [name for name in world.view.hosts if name != world.view.domains[domain]["host"]]


def pools(world):
    return list(world.view.pools)


def volumes(world):
    return list(world.view.volumes)


def no_faults(world):
    return not world.faults
