"""Carries out the steps that soak_plan.py has chosen: starts the migrations, injects the faults at their time, and
repairs everything."""

import contextlib
import subprocess
import threading
import time

from lab.support.failover import leader, query_domain, qemus, quorate_host
from labkit.cluster import wait_until
from labkit.layout import LabError
from soak_plan import FOLLOWS, WAYS

FAULT, CONTINUE = "/run/gantry/fault", "/run/gantry/fault-continue"
POINT_WITHIN_S = 25  # else the migration has ended before its point, or never began
COMMAND_S = 150  # of a clusterctl that waits for its end
SAVING = ("saved", "host drain")
MIGRATIONS = "tcp dport 8002 drop; tcp sport 8002 drop"


def alive(cluster):
    return [known["name"] for known in cluster.lab.status()["hosts"] if known["power"] == "on" and not known["frozen"]]


class Commands:
    """The clusterctls of a step: each waits for its end in a thread of its own, as a user would."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.running = []
        self.ended = []  # (text, exit status, what it said)

    def start(self, host, *lines):
        """One after the other, as long as they succeed."""
        self.join(threading.Thread(target=self.run, args=(host, lines), daemon=True))

    def join(self, thread):
        """Starts it; its end is waited for too."""
        thread.start()
        self.running.append(thread)

    def run(self, host, lines):
        for line in lines:
            text = f"{host}# clusterctl {' '.join(map(str, line))}"
            try:
                done = self.cluster.ctl(*line, host=host, check=False, timeout=COMMAND_S)
                self.ended.append((text, done.returncode, (done.stderr or done.stdout).strip()))
            except (LabError, subprocess.SubprocessError) as error:  # its host went off
                self.ended.append((text, None, str(error)))
            if self.ended[-1][1] != 0:
                return

    def wait(self):
        for thread in self.running:
            thread.join(COMMAND_S + 10)
        assert not any(thread.is_alive() for thread in self.running), "a clusterctl did not end"
        return self.ended


class Performance:
    """One step as it happens. `parts`: which host each part of its first move fell to."""

    def __init__(self, cluster, step, progress):
        self.cluster, self.step, self.progress = cluster, step, progress
        self.commands = Commands(cluster)
        self.began = time.monotonic()
        self.killed = []  # (guest, host, wall time) of each QEMU
        self.emptied = set()
        first = step.moves[0]
        source = query_domain(cluster, first.guest)["host"]
        destination, third = self.others(source, first.to)
        self.parts = {"source": source, "destination": destination, "third": third, "leader": leader(cluster)}

    def others(self, host, first):
        """The other two hosts, the drawn one before the other."""
        rest = [other for other in self.cluster.lab.hosts if other != host]
        return rest if first == 0 else rest[::-1]

    def run(self):
        for point in (fault.point for fault in self.step.faults if fault.point not in ("", FOLLOWS)):
            self.cluster.put_file(self.parts[point.split(".")[1]], FAULT, f"{point}=pause\n")
        for move in self.step.moves:
            self.start(move)
        threads = [threading.Thread(target=self.strike, args=(fault,), daemon=True) for fault in self.step.faults]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.go_on()
        ended = self.commands.wait()
        for home in self.emptied:
            wait_until(f"the drain of {home} is ended", lambda: self.end_drain(home), COMMAND_S, 1)
        return ended

    def end_drain(self, host):
        """Returns whether it succeeded: after a fault, the clusterd that gets the command may not be back yet."""
        self.commands.run(alive(self.cluster)[0], [["host", "return", host, "--stay"]])
        return self.commands.ended[-1][1] == 0

    def start(self, move):
        home = query_domain(self.cluster, move.guest)["host"]
        there, client_host = self.others(home, move.to)
        self.progress(f"{move.guest}: {home} -> {there}, {move.way}")
        if move.way == "saved":
            self.commands.start(client_host, ["save", move.guest], ["restore", move.guest, "--host", there])
        elif move.way == "host drain --migrate-only":
            self.commands.start(client_host, ["host", "drain", "--migrate-only", home])
            self.emptied.add(home)
        elif move.way == "host drain":
            self.commands.start(client_host, ["host", "drain", "--until-boot", home])
            self.emptied.add(home)
        else:
            self.commands.start(client_host, ["migrate", move.guest, there, *WAYS[move.way][1]])
        if move.way == "cancelled":
            self.commands.join(
                threading.Thread(
                    target=self.cancel, args=(move.guest, client_host, self.commands.running[-1]), daemon=True
                )
            )

    def cancel(self, guest, client_host, migration):
        """Once it has copied for a moment; not if it ends before."""
        while migration.is_alive():
            with contextlib.suppress(LabError, ValueError):
                tasks = self.cluster.json("task", "list", "--running", host=client_host)
                for task in tasks:
                    if task["domain_name"] == guest and task["stage"] == "pre_copy":
                        self.commands.run(client_host, [["task", "cancel", task["id"]]])
                        return
            time.sleep(0.1)

    def strike(self, fault):
        host = self.parts[fault.part]
        if fault.point:
            self.wait_point(fault.point)
        else:
            time.sleep(fault.after_s)
        self.progress(f"{time.monotonic() - self.began:5.1f} s  {fault.kind}: {host}")
        # A host may be off by then: the other fault, or a fence that it brought about.
        with contextlib.suppress(LabError):
            getattr(self, "fault_" + fault.kind.replace(" ", "_"))(host, fault.lasts_s)

    def wait_point(self, point):
        """Until the agent stands still there, or the memory follows. One whose migration ends before that is struck
        then."""
        deadline = time.monotonic() + POINT_WITHIN_S
        while time.monotonic() < deadline and self.commands.running[0].is_alive():
            with contextlib.suppress(LabError, ValueError):  # who is asked may be struck by another fault
                if self.memory_follows() if point == FOLLOWS else self.stands_still(self.parts[point.split(".")[1]]):
                    return
            time.sleep(0.05)
        self.progress(f"{point} was not reached")

    def stands_still(self, host):
        return self.cluster.lab.exec(host, ["test", "-e", FAULT], check=False).returncode != 0

    def memory_follows(self):
        tasks = self.cluster.json("task", "list", "--running", host=self.parts["third"])
        return any(task["domain_name"] == self.step.moves[0].guest and task["post_copy"] for task in tasks)

    def go_on(self):
        """Agents that stand still at a point go on."""
        for host in alive(self.cluster):
            with contextlib.suppress(LabError):
                self.cluster.put_file(host, CONTINUE, "")

    # ---- what fails

    def fault_agent_dies(self, host, _):
        self.cluster.lab.service(host, "kill", "gantry-agent")

    def fault_agent_hangs(self, host, seconds):
        """Its watchdog ends it before the time is over."""
        self.cluster.lab.service(host, "pause", "gantry-agent")
        self.go_on()
        time.sleep(seconds)
        self.cluster.lab.service(host, "cont", "gantry-agent")

    def fault_clusterd_dies(self, host, _):
        self.cluster.lab.service(host, "kill", "clusterd")

    def fault_every_clusterd_dies(self, _, __):
        for host in alive(self.cluster):
            self.cluster.lab.service(host, "kill", "clusterd")

    def fault_corosync_dies(self, host, _):
        self.cluster.lab.service(host, "kill", "corosync")

    def fault_QEMU_dies(self, host, _):
        """That of the first move's guest: on the destination it may be only a copy."""
        guest = self.step.moves[0].guest
        for pid in qemus(self.cluster, guest).get(host, []):
            self.killed.append((guest, host, time.time()))
            self.cluster.lab.exec(host, ["kill", "-KILL", str(pid)], check=False)

    def fault_host_loses_power(self, host, _):
        self.cluster.lab.kill(host)

    def fault_host_freezes(self, host, seconds):
        self.cluster.lab.freeze(host)
        self.go_on()
        time.sleep(seconds)
        self.cluster.lab.thaw(host)

    def fault_cluster_network_is_cut(self, host, seconds):
        self.cluster.lab.cut(host)
        self.go_on()
        time.sleep(seconds)
        self.cluster.lab.heal(host)

    def fault_migrations_are_cut(self, host, seconds):
        rules = "".join(
            f"chain {hook} {{ type filter hook {hook} priority 0; {MIGRATIONS}; }}\n" for hook in ("input", "output")
        )
        self.cluster.lab.exec(host, ["nft", "-f", "-"], input=f"table inet cut {{\n{rules}}}\n")
        self.go_on()
        time.sleep(seconds)
        self.cluster.lab.exec(host, ["nft", "delete", "table", "inet", "cut"])

    def fault_store_is_away(self, _, seconds):
        self.cluster.lab.store("kill")
        self.go_on()
        time.sleep(seconds)
        self.cluster.lab.store("start")


def start_stopped(cluster, step):
    """What an operator would do: a domain that is still saved, as something failed before its restore, goes on from
    its image; one in
    quarantine, as three hosts in a row lost their power under it, is started: it was not to blame."""
    for guest in cluster.guests:
        domain = wait_until(f"no task of {guest} is left", lambda: settled(cluster, guest), 120)
        saved = domain["state"] == "stopped" and any(move.way in SAVING for move in step.moves)
        if saved or domain["quarantined"]:
            assert saved or set(domain["deaths"]) <= {
                event["host"] for event in cluster.lab.events() if event["event"] == "powered-off"
            }
            cluster.ctl("start", guest, host=quorate_host(cluster))


def settled(cluster, guest):
    domain = query_domain(cluster, guest)
    running = [
        task
        for task in cluster.json("task", "list", host=quorate_host(cluster))
        if task["state"] == "running" and task["domain_name"] == guest
    ]
    return domain if domain and not running and domain["state"] in ("running", "stopped", "failed") else None


def take_back(cluster):
    """No fault is left: all hosts on and online, the store there, no point armed."""
    lab = cluster.lab
    lab.heal()
    if lab.status()["store"] != "on":
        lab.store("start")
    for host in lab.status()["hosts"]:
        if host["frozen"]:
            lab.thaw(host["name"])
    cluster.switch_on()
    for host in lab.hosts:
        lab.exec(host, ["rm", "-f", FAULT, CONTINUE], check=False)
    wait_until(
        "every host reaches the store",
        lambda: not any(host.get("lost_pools") for host in cluster.json("host", "list", host=quorate_host(cluster))),
        60,
    )
