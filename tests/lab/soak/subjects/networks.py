"""Networks and NICs, and faults of the hosts' bridges. Guests stay connected, and change no bridge."""

import contextlib
import json
import subprocess
import time

from lab.soak import candidates, taps
from lab.soak.expected import Expected
from lab.soak.subject import Subject, fault, operation, require
from lab.soak.world import eventually
from labkit.layout import host_number

DEFAULT, JUMBO = "gbr0", "br9"  # the agent's bridge, and one of the administrator; both lead to the observer
MTUS = {DEFAULT: 1500, JUMBO: 9000}
OFFICE = "office"  # a network in JUMBO
FIRST_NICS = ("", f"bridge={JUMBO},mtu=576", "", f"bridge={OFFICE}", f"bridge={JUMBO}", f"bridge={OFFICE},mtu=9000")
SUBNETS = {"n1": "10.5.1.0/24", "n2": "10.5.2.0/24"}
TYPES = ("isolated", "nat", "routed", "bridge")
NICS_MAX = 3
TAP_DAMAGES = ("nomaster", "down", "mtu 1400")


def address_in_bridge(host):
    """The kernel deletes it if the bridge's MTU falls below 1280, however briefly."""
    return f"fd00:9::{host_number(host)}"


def ifup(host):
    return (
        f"ip link add {JUMBO} up type bridge; ip link set eth2 master {JUMBO} up; "
        f"ip address replace {address_in_bridge(host)}/64 dev {JUMBO} nodad"
    )


def kind_of(name, type):
    return f"{type}:{DEFAULT if type == 'bridge' else SUBNETS[name]}"


def optional_networks(world):
    return set(world.networks.kinds.existing()) - {OFFICE}


def with_nics(least, most):
    return lambda world: [
        name
        for name in world.view.domains_in("running", "stopped")
        if least <= len(world.view.domains[name]["macs"]) <= most
    ]


def connected_hosts(world):
    """One with guests is more likely."""
    hosts = [host for host in candidates.intact_hosts(world) if not world.networks.is_cut_off(host)]
    return hosts + [domain["host"] for domain in world.view.domains.values() if domain["host"] in hosts]


class Networks(Subject):
    """kinds: of the networks. cuts: the bridge that leads nowhere, by host. known_cuts: (host, UUID, time of the boot)
    for each running domain that the cluster must keep from a host, as of the last round."""

    excused = {"POST networks/check": "changes nothing"}

    def prepare_hosts(self):
        mtu = MTUS[JUMBO]
        for host in self.world.lab.hosts:
            self.world.lab.choose_network_script(
                host,
                f"ip link del j-{host}\n"
                f"ip link add j-{host} mtu {mtu} master br-guest up type veth peer name eth2 mtu {mtu} netns $1\n"
                f"nsenter -t $1 -n sh -c '{ifup(host)}'\n",
            )

    def begin_episode(self):
        self.kinds, self.cuts, self.known_cuts, self.checked = Expected(), {}, [], time.monotonic()
        with self.kinds.setting(OFFICE, f"bridge:{JUMBO}"):
            self.world.admin.post("networks", {"network": {"name": OFFICE, "type": "bridge", "bridge": JUMBO}})

    def nic(self, name):
        """Returns the vif of a new domain."""
        return FIRST_NICS[candidates.DOMAIN_NAMES.index(name) % len(FIRST_NICS)]

    def is_cut_off(self, host):
        """Whether some of its guests may not reach the observer."""
        return host in self.cuts

    # ---- operations

    @operation("POST networks", name=lambda world: set(SUBNETS) - optional_networks(world), type=TYPES)
    def create_network(self, api, name, type):
        place = {"bridge": DEFAULT} if type == "bridge" else {"subnet": SUBNETS[name]}
        with self.kinds.setting(name, kind_of(name, type)):
            api.post("networks", {"network": {"name": name, "type": type, **place}})

    @operation("PATCH networks/{}", weight=0.4, name=optional_networks, type=TYPES)
    def change_network(self, api, name, type):
        with self.kinds.setting(name, kind_of(name, type)):
            api.patch(f"networks/{name}", {"kind": kind_of(name, type)})

    @operation("DELETE networks/{}", weight=0.6, name=optional_networks)
    def delete_network(self, api, name):
        with self.kinds.setting(name, None):
            api.delete(f"networks/{name}")

    @operation("POST networks/{}/check", weight=0.2, name=lambda world: world.networks.kinds.existing())
    def check_network(self, api, name):
        api.post(f"networks/{name}/check")

    @operation(
        "POST domains/{}/change",
        weight=2,
        domain=with_nics(1, NICS_MAX - 1),
        network=lambda world: ["", JUMBO, OFFICE, *[*optional_networks(world)] * 3],
        mtu=(0, 576),
    )
    def attach_nic(self, api, domain, network, mtu):
        api.post(f"domains/{domain}/change", {"attach_nic": {"bridge": network, "mtu": mtu}})

    @operation("POST domains/{}/change", weight=1.5, domain=with_nics(2, 2 * NICS_MAX))
    def detach_nic(self, api, domain):
        for mac in self.world.admin.get(f"domains/{domain}")["macs"][1:2]:
            api.post(f"domains/{domain}/change", {"detach_nic": mac})

    # ---- faults

    def _shell(self, host, command):
        self.world.outages.run(host, ["sh", "-c", command], check=False)

    def _links(self, host):
        """Returns its interfaces by name; none if it is off."""
        result = self.world.outages.run(host, ["ip", "-json", "address"])
        return {link["ifname"]: link for link in json.loads(result.stdout)} if result else {}

    @contextlib.contextmanager
    def _cut(self, host, bridge, kind):
        self.cuts[host] = bridge
        yield lambda findings: any((f["kind"], f["subject"]) == (kind, f"host {host}") for f in findings)
        del self.cuts[host]
        self.known_cuts = []

    def _await_taps(self, host):
        """A later start or migration would hide that the agent has not repaired them."""
        began = time.monotonic()
        eventually("tap-detached", lambda: not self.world.outages.disturbed_since(began) and self._loose_taps(host), 20)

    def _loose_taps(self, host):
        links = self._links(host).items()
        return [f"{host}: {name} is in no bridge" for name, link in links if name[:3] == "vif" and "master" not in link]

    @fault(weight=2, host=connected_hosts, bridge=MTUS)
    def recreate_bridge(self, host, bridge):
        """As `ifdown; ifup` does. The agent creates its own bridge itself."""
        self._shell(host, f"ip link del {bridge}; {ifup(host) if bridge == JUMBO else ''}")
        yield None
        self._await_taps(host)

    @fault(weight=0.7, host=connected_hosts)
    def delete_bridge(self, host):
        self._shell(host, f"ip link del {JUMBO}")
        with self._cut(host, JUMBO, "network-lost") as symptom:
            yield symptom
        self._shell(host, ifup(host))

    @fault(weight=0.7, host=connected_hosts, damage=TAP_DAMAGES)
    def damage_taps(self, host, damage):
        self._shell(host, "\n".join(f"ip link set {name} {damage}" for name in self._links(host) if name[:3] == "vif"))
        yield None
        self._await_taps(host)

    def _set_carrier(self, host, bridge, state):
        if bridge == JUMBO:  # the cable is gone while the host is off
            subprocess.run(["ip", "link", "set", f"j-{host}", state], check=False, capture_output=True)
        elif state == "up":
            self.world.lab.heal(host, "guest")
        else:
            self.world.lab.cut(host, "guest")

    @fault(weight=2, host=connected_hosts, bridge=MTUS)
    def lose_carrier(self, host, bridge):
        self._set_carrier(host, bridge, "down")
        with self._cut(host, bridge, "uplink-down") as symptom:
            yield symptom
        self._set_carrier(host, bridge, "up")

    # ---- checks

    def _find_known_cuts(self):
        view = self.world.view
        for name in candidates.running(self.world) if len(self.cuts) == 1 else ():
            (host,), domain = self.cuts, self.world.admin.find(f"domains/{name}")
            dead = view.hosts[host]["dead_uplinks"] + view.hosts[host]["lost_networks"]
            if domain and not domain["task"] and domain["host"] != host:
                if any(nic["bridge"] in dead for nic in domain["spec"]["nics"][:1]):
                    yield host, domain["uuid"], domain["up_since_ms"]

    def check_always(self):
        if len(self.cuts) == 1 and not self.world.outages.disturbed_since(self.checked):
            for name, domain in self.world.view.domains.items():
                place = domain["host"], domain["uuid"], domain["up_since_ms"]
                has_moved = domain["state"] == "running" and place in self.known_cuts
                require(not has_moved, "moved-to-dead-uplink", f"{name} is on {domain['host']}")
        self.known_cuts, self.checked = list(self._find_known_cuts()), time.monotonic()

    def running_nics(self):
        """Yields (domain, NIC, the names of its tap) for the NICs that guests have now."""
        for name in self.world.refresh().domains_in("running", "paused"):
            domain = self.world.admin.get(f"domains/{name}")
            for position, nic in enumerate(domain["spec"]["nics"]):
                if nic["mac"] in domain["macs"] and not domain["spec"]["isolated"]:
                    yield domain, nic, taps.names_of(domain["uuid"], nic, position)

    def _bridge_of(self, nic):
        """Returns how its name begins."""
        type, _, bridge = (self.kinds.certain(nic["bridge"]) or f"bridge:{nic['bridge'] or DEFAULT}").partition(":")
        return bridge if type == "bridge" else "gnet"

    def _detached_taps(self):
        links = {host: self._links(host) for host in self.world.lab.hosts}
        for domain, nic, names in self.running_nics():
            tap = next((link for name, link in links.get(domain["host"], {}).items() if name in names), {})
            if "UP" not in tap.get("flags", ()) or not tap.get("master", "").startswith(self._bridge_of(nic)):
                yield f"{domain['name']} on {domain['host']} has a NIC in '{nic['bridge']}', and the tap {tap or None}"

    def _changed_bridges(self):
        for host in self.world.lab.hosts:
            links = self._links(host)
            if (mtus := {bridge: links.get(bridge, {}).get("mtu") for bridge in MTUS}) != MTUS:
                yield f"the bridges of {host} have the MTUs {mtus}"
            elif address_in_bridge(host) not in (address["local"] for address in links[JUMBO]["addr_info"]):
                yield f"{host} has lost its address in {JUMBO}"

    def _wrong_gateways(self):
        networks = [network for network in self.world.admin.list("networks") if "/" in network["kind"]]
        for host in self.world.lab.hosts if networks else ():
            kinds = [network["kind"] for network in networks if network["gateway"] == host]
            servers = sum(argv[0] == "dnsmasq" for argv in self.world.outages.processes(host).values())
            translated = self.world.lab.exec(host, ["nft", "list", "ruleset"]).stdout.count("goto translate")
            if (servers, translated) != (len(kinds), sum(kind.startswith("nat:") for kind in kinds)):
                yield f"{host} is the gateway of {kinds}, with {servers} DHCP servers and NAT for {translated}"

    def check_settled(self):
        networks = list(self.world.admin.list("networks"))
        kinds = {network["name"]: network["kind"] for network in networks}
        require(not (differences := self.kinds.differences(kinds)), "network-changed", differences)
        self.kinds.settle(kinds)
        for network in (network for network in networks if "/" in network["kind"]):
            addresses = [member["ip"] for member in network["members"]]
            require(all(addresses) and len(set(addresses)) == len(addresses), "address-not-unique", network)
        eventually("gateway-wrong", lambda: list(self._wrong_gateways()), 20)
        eventually("tap-detached", lambda: list(self._detached_taps()), 20)
        eventually("bridge-changed", lambda: list(self._changed_bridges()), 10)

    def clean_up(self):
        for name in self.kinds.existing():
            self.world.admin.delete(f"networks/{name}")
