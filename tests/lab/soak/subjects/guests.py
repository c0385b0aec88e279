"""Starts, stops, saves and migrates guests. Each is in the state that was requested."""

import re
import time
from concurrent.futures import wait

from lab.soak import candidates
from lab.soak.candidates import BOOLEANS, domains_in
from lab.soak.journal import possible_values
from lab.soak.runner import STEP_TIMEOUT_S, in_thread
from lab.soak.subject import Subject, operation, require
from lab.soak.subjects.domains import BASE, error_of
from lab.soak.world import MIB, eventually, gantry
from labkit.linux import patience

RUNNING_MIN = 2
SELDOM = (False, False, False, True)
STEADY = ("running", "paused", "stopped", "saved")
BROKEN = ("failed", "crashed")
TASK_SEARCH_S = 1.5
HURRIED = {"bandwidth_bytes_per_s": MIB // 2, "deadline_ms": 6000}  # pre-copy can hardly meet this
MIGRATIONS = {
    "plain": {},
    "slow": {"bandwidth_bytes_per_s": MIB, "max_downtime_ms": 3000, "post_copy": "never", "compression": "off"},
    "post-copy": HURRIED | {"post_copy": "allow"},
    "hurried": HURRIED,
    "offline": {"offline": True},
    "paused": {"arrive_paused": True},
    "parallel": {"channels": 2, "compression": "zstd"},
}
SIGNALS = {  # which the bare guest ignores
    "keys": {"keys": ["a"]},
    "sysrq": {"keys": ["s"]},
    "trigger/nmi": None,
    "trigger/sleep": None,
    "trigger/s3resume": None,
}
# Requests after which a domain may be in any state, and its guest may have booted. Some name no domain.
OVERRIDING = re.compile(r"POST (.*/(revert|replication/promote|power)|.*/backups/.*/restore|images/remove)$")
DISTURBING = re.compile(r"POST (hosts/\w+/(mode|fence.*)|cluster/roll.*|volumes/.*/promote)$")

active = domains_in("running", "paused")


def many_run(world):
    return len(candidates.running(world)) > RUNNING_MIN


def destinations(world, domain):
    """The other hosts that have all its volumes."""
    hosts = set(candidates.other_hosts(world, domain))
    for volume in world.view.volumes.values():
        if domain in volume["used_by"] and not world.view.pools[volume["pool"]]["shared"]:
            hosts &= {volume["host"], volume["replica_host"]}
    return hosts


def local_pools(world):
    return [name for name, pool in world.view.pools.items() if not pool["shared"] and not pool["replicas"]]


def with_movable_disks(world):
    fixed = (v for v in world.view.volumes.values() if v["replica_host"] or v["name"] == BASE["name"])
    return set(active(world)).difference(*(volume["used_by"] for volume in fixed))


def states_after(request):
    """Returns the states in which a request leaves its domain, or None if it does not concern the state."""
    verb, body = request.route.removeprefix("POST domains/{}/"), request.body
    if OVERRIDING.match(request.route):
        return STEADY
    if verb in ("start", "restore"):
        return ["paused" if body.get("paused") else "running"] if request.outcome == "done" else STEADY
    if verb == "migrate" and body.get("options", {}).get("arrive_paused"):
        return ["paused"]
    stopped = ["stopped", "saved"]  # a saved domain keeps its image
    states = {"pause": ["paused"], "unpause": ["running"], "save": ["saved"], "shutdown": stopped, "destroy": stopped}
    return states.get(verb)


def events_of_domain(name, events):
    """Yields those of the domain that has this name now, also under its former names. events: the newest first."""
    for event in events:
        if event["subject"] == f"domain {name}":
            yield event
            if event["kind"] == "domain-renamed":
                name = event["text"].split()[0]


def has_restore_after_drain_failed(events):
    """Returns whether no user requested the last save of a domain, and a start has failed since. events: the domain's,
    the newest first."""
    has_failed = False
    for event in events:
        if event["kind"] == "save-started":
            return has_failed and not event["by"]
        has_failed |= event["kind"] == "domain-failed"
    return False


def prefix_of(uuid):
    """The upper half of its guest's boot ID."""
    return int(uuid[:8], 16)


class Guests(Subject):
    """states: by UUID, as of the time `compared`."""

    excused = {
        "POST domains/{}/screenshot": "changes nothing",
        "POST domains/{}/dump-core": "changes nothing",
        "POST domains/{}/migrate/check": "changes nothing",
        "POST domains/{}/migrate/resolve": "needs a second cluster",
    }

    def begin_episode(self):
        self._remember_states()

    # ---- starting and stopping

    @operation("POST domains/{}/start", weight=8, domain=domains_in("stopped", "saved", *BROKEN), paused=SELDOM)
    def start(self, api, domain, paused):
        api.post(f"domains/{domain}/start", {"paused": paused})

    @operation("POST domains/{}/shutdown", weight=2, when=many_run, domain=candidates.running)
    def shutdown(self, api, domain):
        """A guest that is booting misses the power button, so its user loses patience."""
        task = api.post(f"domains/{domain}/shutdown", wait=False).get("task")
        try:
            if task:
                self.world.admin.wait(task, 3)
        except gantry.TaskTimeout:
            eventually("cannot-stop", lambda: error_of(self.world.domains.stop, self.world.admin, domain))

    @operation("POST domains/{}/destroy", weight=2, when=many_run, domain=domains_in("running", "paused", "waiting"))
    def destroy(self, api, domain):
        api.post(f"domains/{domain}/destroy")

    @operation("POST domains/{}/pause", when=many_run, domain=candidates.running)
    def pause(self, api, domain):
        api.post(f"domains/{domain}/pause")

    @operation("POST domains/{}/unpause", weight=6, domain=domains_in("paused"))
    def unpause(self, api, domain):
        api.post(f"domains/{domain}/unpause")

    @operation("POST domains/{}/reboot", "POST domains/{}/reset", domain=candidates.running, how=("reboot", "reset"))
    def reboot(self, api, domain, how):
        api.post(f"domains/{domain}/{how}", {"no_wait": True})

    @operation("POST domains/{}/trigger/power", weight=0.5, when=many_run, exclusive=True, domain=candidates.running)
    def press_power_button(self, api, domain):
        """A guest that was paused meanwhile would react whenever it continues."""
        api.post(f"domains/{domain}/trigger/power")

    @operation(
        *(f"POST domains/{{}}/{name}" for name in SIGNALS), weight=0.5, domain=candidates.running, signal=SIGNALS
    )
    def signal_guest(self, api, domain, signal):
        api.post(f"domains/{domain}/{signal}", SIGNALS[signal])

    # ---- saving

    @operation("POST domains/{}/save", weight=2, when=many_run, domain=active, pool=("", "vms", "local"))
    def save(self, api, domain, pool):
        api.post(f"domains/{domain}/save", {"pool": pool, "name": domain} if pool else {})

    @operation("POST domains/{}/restore", weight=4, domain=domains_in("saved"), keep=SELDOM, paused=SELDOM)
    def restore_saved(self, api, domain, keep, paused):
        api.post(f"domains/{domain}/restore", {"keep": keep, "paused": paused})

    @operation("POST domains/{}/start", domain=domains_in("saved"))
    def discard_saved(self, api, domain):
        api.post(f"domains/{domain}/start", {"discard": True})

    @operation("POST images/remove", domain=domains_in("saved"))
    def delete_images(self, api, domain):
        for image in self.world.admin.list("images"):
            if image["domain_name"] == domain and not image["snapshot"]:
                api.post("images/remove", {"place": image["place"]})

    # ---- migrating

    @operation("POST domains/{}/migrate", weight=6, domain=active, host=destinations, how=MIGRATIONS)
    def migrate(self, api, domain, host, how):
        api.post(f"domains/{domain}/migrate", {"destination": host, "options": MIGRATIONS[how]})

    @operation(
        "POST domains/{}/migrate", weight=2, domain=with_movable_disks, host=candidates.other_hosts, pool=local_pools
    )
    def migrate_with_storage(self, api, domain, host, pool):
        api.post(f"domains/{domain}/migrate", {"destination": host, "options": {"storage": pool}})

    @operation("POST domains/{}/live-update", weight=3, domain=active)
    def live_update(self, api, domain):
        api.post(f"domains/{domain}/live-update")

    @operation("POST domains/{}/next-host", domain=domains_in("stopped", "saved"), host=destinations)
    def set_next_host(self, api, domain, host):
        api.post(f"domains/{domain}/next-host", {"host": host})

    @operation("POST tasks/{}/cancel", weight=4)
    def cancel_task(self, api):
        """Cancels the newest task, if one runs soon."""
        deadline = time.monotonic() + TASK_SEARCH_S * (not self.world.is_sequential)
        while True:
            newest = next(self.world.admin.list("tasks", ["state"], reverse=True, page_size=1))
            if newest["state"] == "running" or time.monotonic() > deadline:
                break
            time.sleep(0.1)
        api.post(f"tasks/{newest['id']}/cancel", wait=False)

    # ---- checks

    def requests(self, uuid, since):
        """Those that may have concerned the domain since then."""
        return [
            request
            for request in self.world.journal
            if request.uuid in (uuid, None) and request.ended >= since and request.outcome != "refused"
            if "as" not in request.body or uuid not in self.states
        ]

    def _is_disturbed(self, since):
        return self.world.had_fault_since(since) or any(DISTURBING.match(r.route) for r in self.requests(None, since))

    def _unsteady(self, states):
        """A placement rule may keep a domain waiting."""
        return [
            f"{name} is {domain['state']}: {domain['reason']}"
            for name, domain in self.world.refresh().domains.items()
            if domain["state"] not in states and not (domain["state"] == "waiting" and "rule" in domain["reason"])
        ]

    def withdraw_forbidden_starts(self):
        """A domain, and its task, wait for as long as a placement rule or the mode of a host forbids the start.
        Stops such domains, and returns their names."""
        names = []
        for domain in self.world.admin.list("domains", ("state", "reason")):
            if domain["state"] == "waiting" and re.search("rule '|cordon|drain|maintenance", domain["reason"]):
                error_of(self.world.domains.stop, self.world.admin, domain["name"])
                names.append(domain["name"])
        return names

    def recover(self):
        eventually("domain-stuck", lambda: self._unsteady(STEADY + BROKEN))
        self.withdraw_forbidden_starts()
        for name in self.world.view.domains_in(*BROKEN):
            require(self._is_disturbed(self.compared), "fails-without-fault", self._unsteady(STEADY))
            self.world.domains.stop(self.world.admin, name)

    def _remember_states(self):
        self.states = {domain["uuid"]: domain["state"] for domain in self.world.refresh().domains.values()}
        self.compared = time.monotonic()

    def _events(self, name):
        """The domain's, the newest first."""
        fields = ("kind", "subject", "by", "text")
        return events_of_domain(name, self.world.admin.list("events", fields, reverse=True, page_size=50))

    def _unrequested_states(self):
        yield from self._unsteady(STEADY)
        for name, domain in self.world.view.domains.items():
            requests, initial = self.requests(domain["uuid"], self.compared), self.states.get(domain["uuid"])
            writes = [(request, states) for request in requests if (states := states_after(request))]
            possible = set(possible_values([initial] if initial in STEADY else STEADY, writes))
            if possible & {"running", "paused"} and self._is_disturbed(self.compared):
                possible |= {"running"} if domain["ha"] else {"running", "stopped"}
                is_saved_without_ha = domain["state"] == "saved" and not domain["ha"]
                if is_saved_without_ha and has_restore_after_drain_failed(self._events(name)):
                    possible.add("saved")  # without HA the cluster tries only once (ha.md)
            if domain["state"] in set(STEADY) - possible:
                yield f"{name} is {domain['state']} ({domain['reason']}), and not one of {sorted(possible)}"

    def _misplaced_qemus(self):
        view = self.world.refresh()
        names = {domain["uuid"]: name for name, domain in view.domains.items()}
        expected = sorted((name, view.domains[name]["host"]) for name in active(self.world))
        qemus = self.world.outages.qemus()
        found = sorted((names.get(uuid, uuid), host) for uuid, host, _ in qemus if uuid not in view.restore_tests)
        return found != expected and f"the QEMUs are {found}, and the domains {expected}"

    def _silent_guests(self, since):
        heard = {tick.boot >> 32 for tick in self.world.lab.observer.ticks(since=since)}
        return [
            f"{name} runs on {domain['host']}, but sends nothing"
            for name, domain in self.world.refresh().domains.items()
            if domain["state"] == "running" and prefix_of(domain["uuid"]) not in heard and self._is_audible(name)
        ]

    def _is_audible(self, name):
        return self.world.domains.is_bare(name) and not self.world.admin.get(f"domains/{name}")["spec"]["isolated"]

    def start_unless_forbidden(self, name):
        """Starts or unpauses it. Returns False if the administrators have forbidden that. Raises gantry.Error."""
        verb = "unpause" if self.world.view.domains[name]["state"] == "paused" else "start"
        start = in_thread(self.world.admin.post, f"domains/{name}/{verb}")
        deadline = time.monotonic() + patience(STEP_TIMEOUT_S)
        while wait([start], 3).not_done:
            require(time.monotonic() < deadline, "task-never-ends", f"{verb} {name}")
            if name in self.withdraw_forbidden_starts():
                return False
        start.result()
        return True

    def _start_error(self, name):
        try:
            self.start_unless_forbidden(name)
        except gantry.Error as error:
            require(not isinstance(error, gantry.TaskFailed), "cannot-start", error)
            if "migrate --cold" in str(error):
                self.world.admin.post(f"domains/{name}/next-host", {"host": ""})
            return not re.search(r"\b(rule|quota|reserve)\b", str(error)) and str(error)
        return None

    def check_settled(self):
        eventually("state-not-as-requested", lambda: list(self._unrequested_states()), 20)
        for name in filter(self.world.domains.is_bare, self.world.view.domains_in("stopped", "saved", "paused")):
            eventually("cannot-start", lambda: self._start_error(name), 10)
        began = time.monotonic()
        eventually("qemu-misplaced", self._misplaced_qemus, 20)
        eventually("guest-silent", lambda: self._silent_guests(began), 10)
        self.world.harm.check_always()
        self._remember_states()
