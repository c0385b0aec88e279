"""Modes and roles of hosts, links, keys and settings."""

import contextlib
import re
import threading

from lab.soak import candidates
from lab.soak.candidates import BOOLEANS, dispensable_hosts, intact_hosts
from lab.soak.oracle import DEAD
from lab.soak.subject import Subject, operation, require
from lab.soak.world import WORKER, eventually, gantry
from lab.support.certificates import openssl
from labkit.cluster import POOL, STORE
from labkit.layout import LINK_NETWORKS, POWER_PORT, host_address, host_number, link_address

SETTINGS = {
    "on-host-stop": ("migrate", "save", "shutdown"),
    "migration-trusted": ("no", "yes"),
    "migration-plane": ("secure", "direct"),
    "migration-compression": ("off", "zstd", "auto"),
    "migration-concurrent": ("auto", 1),
    "reserve-hosts": (1, 0),
    "balance": ("rules", "even", "pack"),
    "balance-warmup": ("10m", "5s"),
    "evacuate-after": ("1m", "5s", "never"),
    "replica-timeout": ("1h", "30s"),
    "replica-verify-every": ("30d", "20s"),
    "live-update": ("off", "on"),
}
MEMBERS_MIN = 3  # one of them may fail
SHUTDOWN_S = 5
DRAINS = {
    "migrate": {},
    "may-stop": {"may_stop": True, "shutdown_s": SHUTDOWN_S},
    "save": {"no_move": True, "shutdown_s": SHUTDOWN_S},
}
CONSOLE_NAME = "console.example.org"
PEER_TOKEN = f"{'1' * 64}.{'2' * 64}"
PASSPHRASE = "not-a-secret-at-all"


def hosts_with(key, *values):
    return lambda world: [name for name, host in world.view.hosts.items() if host[key] in values]


inactive_hosts = hosts_with("mode", "cordoned", "draining", "maintenance")
members = hosts_with("role", "member")


def is_healthy(world):
    is_changing = hosts_with("role", "promoting", "demoting")(world)
    return not world.faults and not is_changing and len(intact_hosts(world)) == len(world.lab.hosts)


def has_spare_host(world):
    return len(inactive_hosts(world)) < 2


def has_links(count):
    return lambda world: is_healthy(world) and all(len(host["links"]) == count for host in world.view.hosts.values())


def unconfirmed_hosts(world):
    """Those that are truly off, and stay so."""
    off = {step.arguments["host"] for step in world.faults if step.name == "power_loss"}
    return off & set(hosts_with("state", "lost", "fencing")(world))


def hosts_without_data(world):
    local = (volume for volume in world.view.volumes.values() if not world.view.pools[volume["pool"]]["shared"])
    return set(dispensable_hosts(world)) - {volume["host"] for volume in local}


def fence_devices(host, levels):
    values = {"ip": STORE, "ipport": str(POWER_PORT), "plug": host}
    params = [{"key": key, "value": value} for key, value in values.items()]
    return {"devices": [{"agent": "fence_lab", "level": level + 1, "params": params} for level in range(levels)]}


def second_link_addresses(host):
    return link_address(host, 1), f"{LINK_NETWORKS[1]}.{host_number(host) + 10}"


class Hosts(Subject):
    excused = {
        "POST cluster/whatif": "it changes nothing",
        "POST cluster/plan": "it changes nothing",
        "POST cluster/report": "it changes nothing",
        "POST hosts/{}/power-on": "the injected faults decide which hosts have power",
    }

    def set_up(self):
        self._demotion, self.may_roll, self.ca_rotations = threading.Lock(), False, 0
        self._only_migrating = set()  # the hosts whose drain may wait for ever for a domain that cannot leave
        self._default_settings = self._settings()
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout console.key"
        names = f"-subj /CN=console -addext subjectAltName=DNS:{CONSOLE_NAME} -addext basicConstraints=CA:FALSE"
        openssl(self.world.directory, f"req -x509 -days 365 {key} {names} -out console.crt")

    def _settings(self):
        return {key: value for key, value in self.world.admin.get("cluster")["settings"].items() if key in SETTINGS}

    # ---- maintenance

    @operation("POST hosts/{}/mode", weight=0.5, when=has_spare_host, host=candidates.hosts)
    def cordon(self, api, host):
        api.post(f"hosts/{host}/mode", {"mode": "cordoned"})

    @operation("POST hosts/{}/mode", weight=2, when=has_spare_host, host=candidates.hosts, how=DRAINS)
    def drain(self, api, host, how):
        if not DRAINS[how]:
            self._only_migrating.add(host)
        api.post(f"hosts/{host}/mode", {"mode": "draining", "drain": DRAINS[how]})

    @operation("POST hosts/{}/mode", weight=6, host=inactive_hosts, stay=BOOLEANS)
    def return_host(self, api, host, stay):
        api.post(f"hosts/{host}/mode", {"mode": "active", "stay": stay})

    @operation("POST hosts/{}/live-update", weight=0.5, host=candidates.online_hosts)
    def update_host(self, api, host):
        api.post(f"hosts/{host}/live-update", {"force": True})

    @operation("POST cluster/roll", host=candidates.hosts, option=("may_stop", "live_update", "none"))
    def roll(self, api, host, option):
        """Of this host and the next one."""
        hosts, self.may_roll = self.world.lab.hosts, True
        options = {} if option == "none" else {option: True}
        api.post("cluster/roll", {"hosts": hosts[hosts.index(host) :][:2], **options})

    @operation("POST cluster/roll/control", when=lambda world: world.hosts.may_roll, verb=("pause", "resume", "abort"))
    def control_roll(self, api, verb):
        api.post("cluster/roll/control", {"verb": verb})

    @operation("POST cluster/ha", weight=0.5, armed=BOOLEANS)
    def arm_ha(self, api, armed):
        api.post("cluster/ha", {"armed": True} if armed else {"for_ms": 3600_000})

    @operation("POST cluster/balance/apply", weight=0.5, policy=("rules", "even", "pack"))
    def balance(self, api, policy):
        api.post("cluster/balance/apply", {"policy": policy})

    @operation("POST cluster/selftest", weight=0.1)
    def selftest(self, api):
        api.post("cluster/selftest", {})

    @operation("PATCH cluster", weight=2, key=tuple(SETTINGS), value=lambda world, key: SETTINGS[key])
    def change_setting(self, api, key, value):
        api.patch("cluster", {key: value})

    # ---- fencing

    @operation("POST hosts/{}/fence", weight=0.3, when=is_healthy, host=dispensable_hosts)
    def fence(self, api, host):
        with self.world.outages.outage(DEAD, host):
            api.post(f"hosts/{host}/fence", {}, wait=False)

    @operation("POST hosts/{}/fence/confirm", weight=10, alone=True, host=unconfirmed_hosts)
    def confirm_fence(self, api, host):
        api.post(f"hosts/{host}/fence/confirm", {})

    @operation("PUT hosts/{}/fence/devices", weight=0.2, host=candidates.hosts, levels=(1, 2))
    def set_fence_devices(self, api, host, levels):
        api.put(f"hosts/{host}/fence/devices", fence_devices(host, levels))

    @operation("POST hosts/{}/fence/test", weight=0.2, host=candidates.hosts)
    def query_fence_devices(self, api, host):
        api.post(f"hosts/{host}/fence/test", {})

    # ---- membership

    @operation("POST hosts/{}/promote", weight=2, when=is_healthy, host=hosts_with("role", "worker"))
    def promote_host(self, api, host):
        api.post(f"hosts/{host}/promote")

    @operation(
        "POST hosts/{}/demote",
        weight=4,
        when=lambda world: is_healthy(world) and len(members(world)) > MEMBERS_MIN,
        host=members,
    )
    def demote_host(self, api, host):
        with self._demotion:
            if sum(other["role"] == "member" for other in self.world.admin.list("hosts")) > MEMBERS_MIN:
                api.post(f"hosts/{host}/demote")

    @operation("DELETE hosts/{}", "POST cluster/join-token", when=has_links(2), alone=True, host=hosts_without_data)
    def rejoin_host(self, api, host):
        world, former = self.world, self.world.view.hosts[host]
        for name in [name for name, domain in world.view.domains.items() if domain["host"] == host]:
            api.post(f"domains/{name}/migrate", {})
        api = world.api_at(min(set(members(world)) - {host}), api.user)
        with world.outages.outage(DEAD, host):
            api.delete(f"hosts/{host}")
            world.storage.wipe_pools(host)  # as docs/admin/storage.md advises
            invitation = api.post("cluster/join-token")
            options = ["--token", invitation["token"], *["--worker"] * (former["role"] == "worker")]
            options += world.cluster.address_options(host)
            self._join(host, invitation["address"], *options)
        world.admin.put(f"hosts/{host}/fence/devices", fence_devices(host, 1))
        if former["labels"]:
            world.cluster.ctl("host", "label", host, *former["labels"])

    def _join(self, host, *arguments):
        cluster = self.world.cluster
        join = cluster.start_ctl("cluster", "join", *arguments, "--replace", host=host)
        output = cluster.finish_rejoin(join, host)
        self.check_always()
        require(join.returncode == 0, "host-does-not-return", output)
        cluster.wait_online(host)
        for path in re.findall(r"is kept as (\S+)", output):
            self.world.lab.host_path(host, path).unlink(missing_ok=True)

    def _wait_for_roles(self):
        def changing():
            self.check_always()
            hosts = self.world.refresh().hosts.values()
            return [(h["name"], h["role"], h["conditions"]) for h in hosts if h["role"] not in ("member", "worker")]

        eventually("role-change-never-ends", changing)

    # ---- links. The runner repairs a fault only after the round, so none may cut the link that remains.

    @operation("DELETE links/{}", weight=0.5, when=has_links(2), alone=True)
    def remove_link(self, api):
        api.delete("links/1")

    @operation("POST links", weight=3, when=has_links(1), alone=True)
    def add_link(self, api):
        api.post("links", {"addresses": [{"host": h, "address": link_address(h, 1)} for h in self.world.lab.hosts]})

    @operation("POST links/{}/addresses", weight=0.5, when=has_links(2), alone=True, host=candidates.hosts)
    def change_link_address(self, api, host):
        addresses = second_link_addresses(host)
        self.world.lab.set_addresses(host, host_address(host), *addresses)
        (address,) = set(addresses) - {self.world.view.hosts[host]["links"][1]["address"]}
        api.post("links/1/addresses", {"addresses": [{"host": host, "address": address}]})

    # ---- keys and certificates

    @operation("POST cluster/rotate-key", weight=0.5)
    def rotate_corosync_key(self, api):
        api.post("cluster/rotate-key")

    @operation("POST certificates/rotate-ca", weight=0.5, when=lambda world: world.hosts.ca_rotations < 2)
    def rotate_ca(self, api):
        """Clients, and hosts that are off, can follow only a few rotations."""
        self.ca_rotations += 1
        api.post("certificates/rotate-ca")

    @operation("PUT certificates/console", weight=0.2)
    def set_console_certificate(self, api):
        certificate, key = ((self.world.directory / f"console.{suffix}").read_text() for suffix in ("crt", "key"))
        api.put("certificates/console", {"certificate": certificate, "key": key})

    @operation("DELETE certificates/console", weight=0.2)
    def delete_console_certificate(self, api):
        api.delete("certificates/console")

    @operation("POST cluster/backup", weight=0.1)
    def back_up_cluster(self, api):
        try:
            api.post("cluster/backup", {"passphrase": PASSPHRASE})
        except gantry.Error as error:
            if error.status != 200:  # the client takes only JSON
                raise

    # ---- devices and peers, which no domain can use in this lab

    @operation("POST devices", weight=0.1, change=BOOLEANS)
    def create_device(self, api, change):
        api.post("devices", {"device": {"name": "gpu", "match": "pci:10de:2204"}, "change": change})

    @operation("DELETE devices/{}", weight=0.1)
    def delete_device(self, api):
        api.delete("devices/gpu")

    @operation("POST peers/{}/allow", weight=0.1, change=BOOLEANS)
    def allow_peer(self, api, change):
        api.post("peers/south/allow", {"pools": [POOL], "change": change})

    @operation("POST peers", weight=0.1, change=BOOLEANS)
    def create_peer(self, api, change):
        api.post("peers", {"name": "south", "addresses": ["10.79.0.99"], "token": PEER_TOKEN, "change": change})

    @operation("DELETE peers/{}", weight=0.1)
    def delete_peer(self, api):
        api.delete("peers/south")

    # ---- hooks

    def _destroy_guests_without_os(self):
        """They ignore the shutdown of a drain, which has no timeout once the host has returned (ha.md)."""
        view = self.world.refresh()
        for name in view.domains_in("stopping"):
            with contextlib.suppress(gantry.Error):
                if view.hosts[view.domains[name]["host"]]["mode"] != "draining":
                    if not self.world.domains.is_bare(name):
                        self.world.domains.stop(self.world.admin, name)

    def _unfinished_maintenance(self):
        self._destroy_guests_without_os()
        roll = self.world.admin.get("cluster/roll")["roll"]
        if roll and roll["step"] not in ("none", "done", "aborted"):
            if roll["paused"]:
                self.world.admin.post("cluster/roll/control", {"verb": "abort"})
            return roll
        hosts = self.world.refresh().hosts
        return [host for name, host in hosts.items() if host["mode"] == "draining" and name not in self._only_migrating]

    def _restore_trust(self):
        """A probation outlasts the fault, and a fence device that has failed is asked again only after minutes."""
        for finding in self.world.findings():
            host = finding["subject"].removeprefix("host ")
            if finding["kind"] == "probation":
                require(self.world.outages.has_lost_power(host), "probation-without-cause", finding["text"])
                self.world.admin.post(f"hosts/{host}/mode", {"mode": "active"}, wait=False)
            elif finding["kind"] in ("fence-device-failing", "fence-unavailable"):
                self.world.admin.post(f"hosts/{host}/fence/test", {})

    def recover(self):
        admin = self.world.admin
        if any(finding["kind"] == "disarmed" for finding in self.world.findings()):
            self.arm_ha.function(self, admin, True)
        self._wait_for_roles()
        eventually("maintenance-never-ends", self._unfinished_maintenance, 120)
        self.may_roll = False
        for host in inactive_hosts(self.world):
            admin.post(f"hosts/{host}/mode", {"mode": "active"}, wait=False)  # a rule may keep its domains waiting
        self._only_migrating.clear()
        self._restore_trust()
        if self.ca_rotations:
            eventually("rotation-never-ends", lambda: admin.get("certificates")["waiting_for"])
            self.world.reconnect()
            self.ca_rotations = 0

    def _configured_nodes(self, host):
        """Returns the addresses of each node in its corosync.conf."""
        try:
            text = self.world.lab.host_path(host, "/etc/corosync/corosync.conf").read_text()
        except FileNotFoundError:
            return []
        return sorted(re.findall(r"ring\d_addr: (\S+)", node) for node in re.findall(r"\bnode {[^}]*", text))

    def check_always(self):
        for host in self.world.lab.hosts:
            nodes = self._configured_nodes(host)
            require(len(set(map(len, nodes))) < 2, "corosync-conf-wrong", f"{host} would not start with {nodes}")

    def check_settled(self):
        def unbootable():
            """A member must find all others on all links after its next boot."""
            hosts = self.world.refresh().hosts
            addresses = sorted([link["address"] for link in hosts[name]["links"]] for name in members(self.world))
            for name in members(self.world):
                if (found := self._configured_nodes(name)) != addresses:
                    return f"{name} has {found} instead of {addresses}"
            return None

        eventually("corosync-conf-wrong", unbootable, 30)

    def deserves(self, finding):
        return finding["kind"] == "single-link" and has_links(1)(self.world)

    def clean_up(self):
        world, admin = self.world, self.world.admin
        if self._settings() != self._default_settings:
            admin.patch("cluster", self._default_settings)
        for kind in ("devices", "peers"):
            for item in list(admin.list(kind)):
                admin.delete(f"{kind}/{item['name']}")
        for host in world.lab.hosts:
            with contextlib.suppress(gantry.NotFound):
                world.api_at(host, admin.user).delete("certificates/console")
        for host in world.lab.hosts:  # the worker is the last one
            if (world.view.hosts[host]["role"] == "worker") != (host == WORKER):
                admin.post(f"hosts/{host}/{'demote' if host == WORKER else 'promote'}")
                self._wait_for_roles()
        if len(world.view.hosts[WORKER]["links"]) == 1:
            self.add_link.function(self, admin)
