"""Faults of hosts, cables, daemons and clocks. No domain runs twice, and no host is fenced without a cause."""

import contextlib
import json
import math
import os
import signal
import struct
import threading
import time

from lab.soak import candidates, witness
from lab.soak.candidates import BOOLEANS, dispensable_hosts, intact_hosts
from lab.soak.oracle import ALIVE, DEAD, SILENT, Outage, cause_of_fence
from lab.soak.subject import Subject, fault, require
from lab.soak.world import eventually
from labkit.cluster import POOL
from labkit.layout import LabError
from labkit.linux import patience

SAMPLE_S = 0.25
POWER_ON_AFTER_S = 10  # the fence agent must have seen the host off
REACTION_S = 10  # the cluster may act on an outage that has just ended
LATE_FENCE_S = 20
DAEMON_GRACE_S = 60  # longer than the cluster waits for a host whose daemons were stopped, with the fence grace time
LONG_S = 35  # of a transient fault: longer than the cluster's own deadlines
DAY_S = 86400
CLOCK_JUMPS_S = (-10 * DAY_S, -3600, 60, 3600, 10 * DAY_S)  # a new certificate allows for 30 days
CLOCK = struct.Struct("=q")
DAEMONS = (*["clusterd", "gantry-agent"] * 3, "corosync", "gantry-httpd", "gantry-xenstored")
HELPERS = ("gantry-backup", "gantry-replica", "gantry-export", "gantry-import", "qemu-img")
FENCING = ("works", "works", "slow", "fails")
FENCING_FAULTS = {"slow": ("delay 3", "delay 0"), "fails": ("fail on", "fail off")}
HOST_MISSING = ("host-not-online", "host-awaited", "maintenance")  # a host in maintenance may be off


def shows(host, *kinds):
    """Returns the symptom that this host, or any for None, has a finding of one of these kinds."""
    return lambda findings: any(f["kind"] in kinds and (not host or f["subject"] == f"host {host}") for f in findings)


def is_absent(world, *faults):
    return not any(step.name in faults for step in world.faults)


def has_spare_link(world):
    states = [[link["state"] for link in world.view.hosts[host]["links"]] for host in intact_hosts(world)]
    return is_absent(world, "cut_link", "switch_failure") and all(both == ["up", "up"] for both in states)


def is_whole(world):
    return not world.faults and len(intact_hosts(world)) == len(world.lab.hosts)


def peers(world, host):
    return set(intact_hosts(world)) - {host}


def has_right_clocks(world):
    return not any(map(world.outages.clock_shift_s, world.lab.hosts))


def hosts_of_each_role(world):
    """The worker is as likely as a member."""
    return [h for h in dispensable_hosts(world) for _ in range(3 if world.view.hosts[h]["role"] == "worker" else 1)]


def daemons(world, host):
    return [name for name in DAEMONS if name != "corosync" or world.view.hosts[host]["role"] == "member"]


def send_signal(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


class Outages(Subject):
    def __init__(self, world):
        super().__init__(world)
        self._outages, self._off_since = [], {}
        self._activity, self._journal = witness.GuestActivity(), witness.LogReader()

    # ---- for all subjects

    def is_up(self, host):
        return any(h["name"] == host and h["pid"] and not h["frozen"] for h in self.world.lab.status()["hosts"])

    def has_outage(self, host):
        return any(outage.host == host and outage.ended == math.inf for outage in self._outages)

    def run(self, host, argv, **options):
        """Like Lab.exec(), but returns None if the host is off or frozen, or loses its power meanwhile."""
        boot = witness.init_pid(self.world.lab, host)
        try:
            return self.world.lab.exec(host, argv, **options) if self.is_up(host) else None
        except LabError:
            time.sleep(patience(1))  # a host's init ends last
            if self.is_up(host) and boot == witness.init_pid(self.world.lab, host):
                raise
        return None

    def processes(self, host):
        return witness.processes(self.world.lab, host)

    def qemus(self):
        """Returns (the domain's UUID, host, process ID) for each."""
        return [
            (uuid, host, pid)
            for host in self.world.lab.hosts
            for pid, argv in self.processes(host).items()
            if (uuid := witness.uuid_of_qemu(argv))
        ]

    @contextlib.contextmanager
    def outage(self, kind, *hosts):
        """Declares that these hosts do not work properly meanwhile. One that is off afterwards is switched on.
        kind: DEAD, SILENT or ALIVE."""
        outages = [Outage(host, kind, time.monotonic()) for host in hosts]
        self._outages += outages
        try:
            yield outages
        finally:
            for outage in outages:
                outage.ended = time.monotonic()

    def disturbed_since(self, since, host=None):
        """Whether this host, or any, has had an outage since that time.monotonic()."""
        return any(host in (None, outage.host) and outage.ended + REACTION_S > since for outage in self._outages)

    def began_since(self, since, host=None):
        """The same for outages that have begun since then."""
        return any(host in (None, outage.host) and outage.began > since for outage in self._outages)

    def has_lost_power(self, host):
        """Whether it has, since the cluster was last compared with the model."""
        events = (event for event in self.world.lab.events() if event["monotonic"] > self.world.guests.compared)
        return any((event["event"], event.get("host")) == ("powered-off", host) for event in events)

    def clock_shift_s(self, host):
        return CLOCK.unpack(self._clock_file(host).read_bytes())[0]

    @contextlib.contextmanager
    def shifted_clocks(self, seconds, *hosts):
        """The wall clocks of the daemons of these hosts, or of all, are ahead meanwhile, also after a boot."""

        def shift(by_s):
            for host in hosts or self.world.lab.hosts:
                with open(self._clock_file(host), "r+b") as clock:  # in place, because it is mapped
                    clock.write(CLOCK.pack(self.clock_shift_s(host) + by_s))

        shift(seconds)
        try:
            yield
        finally:
            shift(-seconds)

    # ---- hooks

    def _clock_file(self, host):
        return self.world.directory / f"clock-{host}"

    def prepare_hosts(self):
        for host in self.world.lab.hosts:
            self._clock_file(host).write_bytes(CLOCK.pack(0))
            self.world.lab.choose_clock_file(host, self._clock_file(host))

    def set_up(self):
        is_over = threading.Event()

        def watch():
            while not is_over.wait(SAMPLE_S):
                self._activity.add_sample(witness.sent_frames(self.world.lab))
                for host in self.world.lab.hosts:
                    self._restore_power(host)

        self._watcher = threading.Thread(target=watch, daemon=True)
        self._watcher.start()
        self.world.callback(self._watcher.join)
        self.world.callback(is_over.set)

    def _restore_power(self, host):
        """A host may be fenced after its outage, when the quorum already depends on it again."""
        now = time.monotonic()
        if witness.init_pid(self.world.lab, host) or self.has_outage(host):
            self._off_since.pop(host, None)
        elif host not in self._off_since:
            self._off_since[host] = now
            self._outages.append(Outage(host, ALIVE, now, now + POWER_ON_AFTER_S))
        elif now - self._off_since[host] > POWER_ON_AFTER_S:
            self.world.lab.on(host)

    def check_always(self):
        assert self._watcher.is_alive()
        require(not self._activity.duplicates, "runs-twice", "; ".join(self._activity.duplicates))
        for event in map(json.loads, self._journal.new_lines(self.world.lab.state / "events.jsonl")):
            if event["event"] == "power-begin" and event["command"].startswith(("off ", "reboot ")):
                host = event["command"].split()[1]
                cause = cause_of_fence(self._outages, host, event["monotonic"], patience(LATE_FENCE_S))
                when = time.strftime("%T", time.localtime(event["time"]))
                require(cause, "fenced-without-cause", f"{host} at {when}")
                cause.was_fenced = True

    def recover(self):
        def missing_hosts():
            self.check_always()
            return sorted(set(self.world.refresh().hosts) - set(intact_hosts(self.world)))

        eventually("host-does-not-return", missing_hosts, 90)

    def check_settled(self):
        def duplicates():
            qemus = self.qemus()
            return [qemu for qemu in qemus if sum(other[0] == qemu[0] for other in qemus) > 1]

        eventually("runs-twice", duplicates)

    # ---- hosts and cables

    def _missing_failover(self, host):
        """Returns what the cluster has yet to do about a host that has failed. A domain may wait if a rule, its
        storage or the state of the other hosts keeps it from them."""
        view = self.world.refresh()
        others = [other for name, other in view.hosts.items() if name != host]
        kinds = {finding["kind"] for finding in self.world.findings()}
        if "disarmed" in kinds or any(other["state"] != "online" for other in others):
            return None
        if view.hosts[host]["state"] != "dead" and view.hosts[host]["mode"] != "maintenance":
            return f"{host} is {view.hosts[host]['state']}: {view.hosts[host]['reason']}"
        is_free = all(other["mode"] == "active" for other in others) and not any(self.world.admin.list("rules"))
        for name, domain in view.domains.items():
            pools = {volume["pool"] for volume in view.volumes.values() if name in volume["used_by"]}
            is_waiting = domain["state"] == "waiting" and is_free and pools == {POOL}
            if domain["ha"] and (is_waiting or (domain["host"], domain["state"]) == (host, "running")):
                return f"{name} is {domain['state']} on '{domain['host']}': {domain['reason']}"
        return None

    @contextlib.contextmanager
    def _host_failure(self, kind, host, fencing, repair):
        """Surrounds a lasting fault for which the host has to be fenced."""
        lab = self.world.lab
        with self.outage(kind, host), contextlib.ExitStack() as stack:
            if fencing in FENCING_FAULTS:
                lab.power(FENCING_FAULTS[fencing][0])
                stack.callback(lab.power, FENCING_FAULTS[fencing][1])
            yield
            if fencing != "fails" and len(self.world.faults) == 1:
                eventually("no-failover", lambda: self._missing_failover(host), 90)
            repair()
            lab.on(host)

    @fault(weight=3, host=dispensable_hosts, silent=BOOLEANS, fencing=FENCING)
    def power_loss(self, host, silent, fencing):
        lab = self.world.lab
        with self._host_failure(DEAD, host, fencing, lambda: lab.heal(host, "both")):
            (lab.kill_silently if silent else lab.kill)(host)
            yield shows(host, *HOST_MISSING)

    @fault(weight=2, host=dispensable_hosts, direction=("both", "in", "out"), fencing=FENCING)
    def cut_cable(self, host, direction, fencing):
        with self._host_failure(SILENT, host, fencing, lambda: self.world.lab.heal(host, direction)):
            self.world.lab.cut(host, direction)
            yield shows(host, *HOST_MISSING)

    @fault(host=dispensable_hosts, direction=("both", "in", "out"), seconds=(1, 3, 6, 10))
    def interrupt_cable(self, host, direction, seconds):
        with self.outage(SILENT, host):
            self.world.lab.cut(host, direction)
            time.sleep(seconds)
            self.world.lab.heal(host, direction)
        yield

    @fault(weight=0.7, when=candidates.no_faults, seconds=(5, LONG_S), only_cluster=BOOLEANS)
    def reboot_switch(self, seconds, only_cluster):
        """only_cluster: the storage and the power controller are on another switch."""
        lab = self.world.lab
        with self.outage(ALIVE, *lab.hosts):
            if only_cluster:
                lab.cut_link(0)
                lab.cut_link(1)
            else:
                lab.cut_switch()
            time.sleep(seconds)
            lab.heal()
        yield

    @fault(when=is_whole, host=intact_hosts, peer=peers, one_way=BOOLEANS, seconds=(5, LONG_S))
    def partial_partition(self, host, peer, one_way, seconds):
        lab = self.world.lab
        with self.outage(ALIVE, *lab.hosts), self.outage(SILENT, host, peer) as (here, there):
            here.rival, there.rival = there, here
            lab.cut_pair(host, peer, one_way)
            time.sleep(seconds)
            lab.heal()
        yield

    @fault(host=dispensable_hosts, seconds=(1, 4, 10))
    def freeze_host(self, host, seconds):
        with self.outage(SILENT, host), contextlib.suppress(LabError):  # it was fenced
            self.world.lab.freeze(host)
            time.sleep(seconds)
            self.world.lab.thaw(host)
        yield

    def _power_cycle(self, *hosts):
        with self.outage(DEAD, *hosts):
            self.world.lab.kill(*hosts)
            self.world.cluster.switch_on(*hosts)

    @fault(host=dispensable_hosts)
    def reset_host(self, host):
        self._power_cycle(host)
        yield

    @fault(weight=0.7, when=candidates.no_faults)
    def blackout(self):
        self._power_cycle(*self.world.lab.hosts)
        yield

    def _cut_link(self, link, hosts):
        with self.outage(ALIVE, *hosts):  # connections break, but only now
            self.world.lab.cut_link(link, *hosts)
        yield shows(None, "link-down")
        for host in hosts:
            self.world.lab.heal(host, f"link{link}")

    @fault(when=has_spare_link, host=intact_hosts, link=(0, 1))
    def cut_link(self, host, link):
        yield from self._cut_link(link, [host])

    @fault(weight=0.5, when=has_spare_link, link=(0, 1))
    def switch_failure(self, link):
        yield from self._cut_link(link, self.world.lab.hosts)

    # ---- processes

    def service(self, host, action, daemon):
        with contextlib.suppress(LabError):  # the host was fenced, or the daemon is just restarting
            self.world.lab.service(host, action, daemon)

    @fault(weight=5, host=dispensable_hosts, daemon=daemons, action=("kill", "kill", "restart"))
    def restart_daemon(self, host, daemon, action):
        with self.outage(ALIVE, host):
            self.service(host, action, daemon)
            self.service(host, "start", daemon)
        yield

    @fault(weight=2, host=hosts_of_each_role, daemon=daemons, seconds=(2, 9))
    def freeze_daemon(self, host, daemon, seconds):
        with self.outage(ALIVE, host):
            self.service(host, "pause", daemon)
            time.sleep(seconds)
            self.service(host, "cont", daemon)
        yield

    @fault(host=hosts_of_each_role, daemon=("clusterd", "gantry-agent"))
    def starve_daemon(self, host, daemon):
        with self.outage(ALIVE, host):
            self.service(host, "starve", daemon)
            time.sleep(LONG_S)
            self.service(host, "cont", daemon)
        yield

    @fault(weight=5, host=hosts_of_each_role, daemon=("clusterd", "clusterd", "gantry-agent"))
    def stop_daemon(self, host, daemon):
        with self.outage(ALIVE, host):
            self.service(host, "stop", daemon)
            deadline = time.monotonic() + DAEMON_GRACE_S
            yield shows(host, "agent-not-connected", *HOST_MISSING)
            if daemon == "clusterd":
                time.sleep(max(0, deadline - time.monotonic()))
            self.service(host, "start", daemon)

    def _disturb(self, victims, action):
        """victims: the host of each process ID."""
        with self.outage(ALIVE, *set(victims.values())):
            send_signal(victims, signal.SIGKILL if action == "kill" else signal.SIGSTOP)
            if action == "freeze":
                time.sleep(6)
                send_signal(victims, signal.SIGCONT)

    @fault(weight=2, domain=candidates.running, action=("kill", "kill", "freeze"), newest=BOOLEANS)
    def disturb_qemu(self, domain, action, newest):
        """newest: a migration or a live update has two."""
        uuid = self.world.view.domains.get(domain, {}).get("uuid")
        qemus = sorted(((pid, host) for its, host, pid in self.qemus() if its == uuid), reverse=newest)
        if action == "kill":
            self.world.harm.note_kill(uuid)
        self._disturb(dict(qemus[:1]), action)
        yield

    @fault(weight=2, host=intact_hosts, action=("kill", "kill", "freeze"))
    def disturb_helpers(self, host, action):
        pids = [pid for pid, argv in self.processes(host).items() if os.path.basename(argv[0]) in HELPERS]
        self.world.harm.note_damage(host)
        self._disturb(dict.fromkeys(pids, host), action)
        yield

    # ---- clocks

    @fault(weight=1.5, when=has_right_clocks, host=intact_hosts, seconds=CLOCK_JUMPS_S)
    def clock_jump(self, host, seconds):
        with self.shifted_clocks(seconds, host):
            yield shows(host, "clock-differs")

    @fault(weight=1.5, when=has_right_clocks, seconds=CLOCK_JUMPS_S)
    def all_clocks_jump(self, seconds):
        with self.shifted_clocks(seconds):
            yield lambda findings: True  # no host can know it
