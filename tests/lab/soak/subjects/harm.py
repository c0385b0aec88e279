"""Gantry stops no guest on a healthy host, and none at all unless that lets it run elsewhere or a user asked for it.

The observer and the hosts' processes show that a guest has stopped. Only the users' requests and the injected faults
can explain it: no event, reason or state of the cluster does.
"""

import re
import threading
import time
from dataclasses import dataclass

from lab.soak import oracle, witness
from lab.soak.subject import Subject, require
from lab.soak.subjects.guests import OVERRIDING, prefix_of

SAMPLE_S = 0.1
GONE_S = 1  # a domain without a QEMU for so long has no guest
REACTION_S = 10  # of a guest to a request that does not wait for it
ENDING = re.compile(r"POST domains/{}/(shutdown|destroy|reboot|reset)$")


@dataclass
class Stop:
    """It happened between `heard`, the guest's last packet, and `noticed`. has_booted: the next guest was heard."""

    uuid: str
    name: str
    heard: float
    noticed: float
    has_booted: bool


def ends_guest(request):
    return OVERRIDING.match(request.route) or ENDING.match(request.route) or request.body.get("discard")


def saves_guest(request):
    return request.route == "POST domains/{}/save" or request.body.get("options", {}).get("offline")


def stops_guests_of(request, hosts):
    """Whether it is a drain or a roll that may stop the guests of one of these hosts."""
    if request.route == "POST cluster/roll":
        return request.body.get("may_stop") and hosts.intersection(request.body["hosts"])
    drain = request.body.get("drain", {})
    is_theirs = any(request.route == f"POST hosts/{host}/mode" for host in hosts)
    return is_theirs and (drain.get("may_stop") or drain.get("no_move"))


class Harm(Subject):
    """ticks: the last one of each guest, by prefix_of() its UUID. booted: by UUID, the time of the last tick before the
    current boot. gone: the ticks after which a guest is known to have stopped. stops: those without an explanation."""

    def set_up(self):
        self.placements, self._kills, self._damages = oracle.Placements(), [], []
        lab, is_over = self.world.lab, threading.Event()

        def watch():
            while not is_over.wait(SAMPLE_S):
                qemus = [(uuid, host, pid) for host in lab.hosts for uuid, pid in witness.qemu_uuids(lab, host)]
                self.placements.add_sample(qemus, time.monotonic())

        self._watcher = threading.Thread(target=watch, daemon=True)
        self._watcher.start()
        self.world.callback(self._watcher.join)
        self.world.callback(is_over.set)

    def begin_episode(self):
        self.ticks, self.booted, self.gone, self.stops = {}, {}, set(), []
        self.heard, self._served_reboots = time.monotonic(), []

    # ---- for the faults

    def note_kill(self, uuid):
        """The test kills a QEMU of this domain."""
        self._kills.append((uuid, time.monotonic()))

    def note_damage(self, host):
        """The host's disks fail its guests, which may have to restart on another host."""
        self._damages.append((host, time.monotonic()))

    # ---- explanations

    def _take_reboot(self, stop):
        """A reboot stays pending until the guest reacts, for example after a pause."""
        pending = [
            request
            for request in self.world.guests.requests(stop.uuid, self.booted.get(stop.uuid, 0))
            if request.route == "POST domains/{}/reboot" and request not in self._served_reboots
        ]
        self._served_reboots += pending[:1]
        return bool(pending)

    def _is_requested(self, stop):
        guests, since = self.world.guests, stop.heard - REACTION_S
        unsettled = min(since, guests.compared)  # a drain, or a request that a fault delays, may take so long
        had_fault = self.world.had_fault_since(unsettled)
        hosts = self.placements.hosts(stop.uuid, stop.heard, stop.noticed)
        requests = guests.requests(stop.uuid, unsettled if had_fault else since)
        is_post_copy = any(request.body.get("options", {}).get("post_copy") == "allow" for request in requests)
        return (
            any(map(ends_guest, requests))
            or (any(map(saves_guest, requests)) and not stop.has_booted)
            or (is_post_copy and self._has_lost_memory(stop, unsettled))
            or any(stops_guests_of(request, hosts) for request in guests.requests(None, unsettled))
        )

    def _has_lost_memory(self, stop, since):
        """Whether a host has lost its power, or the test has killed a QEMU, while that had memory of the guest."""
        losses = (event for event in self.world.lab.events() if event["event"] == "powered-off")
        return any(uuid == stop.uuid and since < at < stop.noticed for uuid, at in self._kills) or any(
            loss["host"] in self.placements.hosts(stop.uuid, at - oracle.SAMPLE_SLACK_S, at)
            for loss in losses
            if since < (at := loss["monotonic"]) < stop.noticed + REACTION_S
        )

    def _is_explained(self, stop):
        """Outages checks that a host which has lost its power to a fence has deserved that."""
        return self._is_requested(stop) or self._has_lost_memory(stop, stop.heard - REACTION_S)

    def _complaint(self, stop, is_settled):
        """Returns why a stop without an explanation is harm; "" if it is none; None if the next start will tell."""
        hosts = self.placements.hosts(stop.uuid, stop.heard, stop.heard)
        when = time.strftime("%T", time.localtime(time.time() - time.monotonic() + stop.heard))
        what = f"{stop.name}, last heard at {when}, was stopped on {' and '.join(sorted(hosts))}"
        damages = [at for host, at in self._damages if host in hosts and self.world.guests.compared < at < stop.noticed]
        if not damages:
            return f"{what}, where no fault kept it from running"
        if not (destination := self.placements.next_host(stop.uuid, stop.heard)):
            return f"{what}, and has not run since" if is_settled else None
        return f"{what}, only to start there again" if destination in hosts else ""

    # ---- checks

    def _find_stops(self):
        domains = {prefix_of(domain["uuid"]): domain for domain in self.world.view.domains.values()}
        sampled = self.placements.sampled
        for tick in self.world.lab.observer.ticks(since=self.heard):
            prefix, self.heard = tick.boot >> 32, tick.time
            require(not tick.verify_errors, "memory-damaged", f"{domains.get(prefix, {}).get('name')}: {tick}")
            last, self.ticks[prefix] = self.ticks.get(prefix, tick), tick
            if last.boot != tick.boot and prefix in domains:
                stop = Stop(domains[prefix]["uuid"], domains[prefix]["name"], last.time, tick.time, True)
                # An image may not survive a fault, but its guest did not run.
                is_known = last in self.gone and self.world.had_fault_since(last.time)
                if not self._take_reboot(stop) and not is_known:
                    yield stop
                self.booted[stop.uuid] = last.time
        for prefix, last in self.ticks.items():
            domain = domains.get(prefix)
            if domain and last not in self.gone and self.placements.last_seen(domain["uuid"]) < sampled - GONE_S:
                self.gone.add(last)
                yield Stop(domain["uuid"], domain["name"], last.time, sampled, False)

    def _judge(self, is_settled):
        assert self._watcher.is_alive()
        stops, self.stops = [*self.stops, *self._find_stops()], []
        for stop in stops:
            complaint = "" if self._is_explained(stop) else self._complaint(stop, is_settled)
            require(not complaint, "guest-stopped-without-cause", complaint)
            self.stops += [stop] * (complaint is None)

    def check_always(self):
        self._judge(is_settled=False)

    def check_settled(self):
        self._judge(is_settled=True)
