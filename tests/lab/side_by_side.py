#!/usr/bin/python3
"""Runs the files of tests/lab in parallel, each with its own pytest, because the tests mostly wait.

    tests/lab/side_by_side.py [--workers N] [FILE[::TEST]...] [arguments of pytest]

Says what each test came to as it ends, and the rest of a file's output (failures, slowest tests) in one piece when
the file has ended. Exit status 1 if anything failed, 5 if there was no test to run. However it ends, no pytest and no
lab is left.
"""

import os
import re
import selectors
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
WORKERS_MAX = 4  # a lab needs up to 2 GiB
UNKNOWN_S = 60
STOP_TIMEOUT_S = 30
# What the files took, to the nearest ten seconds, as the end of a run says: the longest begin first, so that none is
# left alone at the end.
SECONDS = {
    "test_failover_policy": 240,
    "test_two_hosts": 190,
    "test_failover_network": 190,
    "test_backup_files": 190,
    "test_backups": 150,
    "test_api": 140,
    "test_post_copy": 130,
    "test_growing_volumes": 120,
    "test_failover_daemons": 120,
    "test_live_restore": 120,
    "test_failover_power": 120,
    "test_labkit": 120,
    "test_agent_ha": 110,
    "test_copies": 100,
    "test_clusterd": 100,
    "test_life": 100,
    "test_agent_backup": 90,
    "test_migration_matrix": 90,
    "test_upgrade": 80,
    "test_bad_luck": 70,
    "test_spine": 70,
    "test_failover_migration": 70,
    "test_vol_move": 70,
    "test_networks": 70,
    "test_python": 60,
    "test_failover_fencing": 60,
    "test_backup_program": 60,
    "test_resources": 60,
    "test_agent_alone": 60,
    "test_log": 60,
    "test_takeover": 50,
    "test_promises": 50,
    "test_migrate_command": 50,
    "test_firewall": 50,
    "test_agent_migration": 40,
    "test_disaster": 40,
    "test_own_pools": 40,
    "test_backups_and_moves": 40,
    "test_periodic_copy": 40,
    "test_workers": 40,
    "test_copies_in_any_order": 40,
    "test_save": 40,
    "test_agent_storage": 40,
    "test_changes": 40,
    "test_lost_storage": 40,
    "test_xenstore_domains": 40,
    "test_object_locks": 40,
    "test_ceph": 40,
    "test_xl_session": 30,
    "test_snapshots": 30,
    "test_hotplug_scripts": 30,
    "test_copies_on_two_hosts": 30,
    "test_bad_input": 30,
    "test_power_saving": 30,
    "test_volumes": 30,
    "test_notify": 30,
    "test_conformance": 30,
    "test_cloud_init": 30,
    "test_peers": 20,
    "test_import_esxi": 20,
    "test_clones": 20,
    "test_audit": 20,
    "test_io": 20,
    "test_import": 20,
    "test_windows": 20,
    "test_devices": 10,
    "test_thief": 10,
    "test_side_by_side": 10,
    "test_xenstore_relay": 10,
    "test_own_kernel": 1,
    "test_make_bridge": 1,
    "test_xenstore_rights": 1,
    "test_xenstore_protocol": 1,
    "test_failover_watch": 1,
    "test_migration_soak": 1,
}
RESULT = re.compile(r"(\S+::.*) (PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS)\b")
NAME_MAX = 130  # a parameter may be any data
REASON_MAX = 400
WORDS = ("passed", "failed", "error", "skipped")
COUNT = re.compile(rf"(\d+) ({'|'.join(WORDS)})")
NO_TESTS = 5  # pytest's exit status


def busiest():
    """Who has the processors at the moment."""
    top = subprocess.run(["top", "-b", "-n", "2", "-d", "1"], capture_output=True, text=True, check=False).stdout
    rows = top.rpartition("%CPU")[2].splitlines()[1:9]
    return ", ".join(f"{row.split()[11]} {row.split()[8]} %" for row in rows if len(row.split()) > 11)


class Run:
    """One pytest over one file."""

    def __init__(self, file, tests, arguments, environment):
        self.name = file.stem
        self.began = time.monotonic()
        self.seconds = 0.0
        self.partial = b""
        self.kept = []
        self.counts = {}
        # setpriv: pytest dies with this process, and its labs with pytest. A session of its own: Ctrl-C reaches it
        # only through us.
        self.process = subprocess.Popen(
            [
                "setpriv",
                "--pdeathsig",
                "KILL",
                "--",
                sys.executable,
                "-B",
                "-m",
                "pytest",
                "-p",
                "no:cacheprovider",
                "-v",
                "--no-header",
                "--durations=5",
                *(tests or [str(file)]),
                *arguments,
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            cwd=FOLDER.parent.parent,
            env=environment,
        )

    def read(self, say):
        """Takes in what there is of output; False at its end."""
        data = os.read(self.process.stdout.fileno(), 65536)
        *lines, self.partial = (self.partial + data).split(b"\n")
        for line in lines:
            self.take(line.decode(errors="replace"), say)
        return bool(data)

    def take(self, line, say):
        result = RESULT.match(line)
        if result:
            say(f"{result[2]:7} {result[1].removeprefix('tests/lab/')[:NAME_MAX]}")
            if result[2] in ("FAILED", "ERROR"):
                say(f"        the load is {os.getloadavg()[0]:.0f}: {busiest()}")
        else:
            self.kept.append(line)

    def end(self):
        """Its exit status; what was counted is in `counts`."""
        status = self.process.wait()
        self.seconds = time.monotonic() - self.began
        if self.kept:
            self.counts = {word: int(number) for number, word in COUNT.findall(self.kept[-1])}
        if status not in (0, NO_TESTS) and not self.counts.get("failed") and not self.counts.get("error"):
            self.counts["error"] = 1  # pytest itself came to grief
        return status


class Runner:
    def __init__(self, workers, arguments, environment):
        self.workers = workers
        self.arguments = arguments
        self.environment = environment
        self.began = time.monotonic()
        self.selector = selectors.DefaultSelector()
        self.running = []
        self.ended = []

    def say(self, text):
        print(f"{time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    def run(self, files):
        """files: [(path, [node ids])], in the order in which they begin."""
        waiting = list(files)
        while waiting or self.running:
            while waiting and len(self.running) < self.workers:
                run = Run(*waiting.pop(0), self.arguments, self.environment)
                self.running.append(run)
                self.selector.register(run.process.stdout, selectors.EVENT_READ, run)
            for key, _ in self.selector.select():
                if not key.data.read(self.say):
                    self.end(key.data)

    def end(self, run):
        self.selector.unregister(run.process.stdout)
        self.running.remove(run)
        if run.end() == NO_TESTS:
            return
        self.ended.append(run)
        print("\n".join(["", f"==== {run.name}, {run.seconds:.0f} s", *run.kept, ""]), flush=True)

    def stop(self):
        """Ends what still runs, labs in an orderly way; says where it was."""
        for run in self.running:
            self.say(f"stopped: {run.name}, {run.partial.decode(errors='replace').strip() or 'between two tests'}")
            run.process.send_signal(signal.SIGINT)
        deadline = time.monotonic() + STOP_TIMEOUT_S
        for run in self.running:
            try:
                run.process.communicate(timeout=max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                run.process.kill()
                run.process.wait()

    def sum_up(self):
        """Prints how long each file took, what failed and why, and the line that counts; the exit status."""
        for run in sorted(self.ended, key=lambda run: run.seconds, reverse=True):
            print(f"{run.seconds:5.0f} s  {run.name}: {in_words(run.counts)}")
        for line in (line for run in self.ended for line in run.kept if line.startswith(("FAILED ", "ERROR "))):
            print(line[:REASON_MAX])
        total = {word: sum(run.counts.get(word, 0) for run in self.ended) for word in WORDS}
        print(f"\n{in_words(total)} in {time.monotonic() - self.began:.0f} s, {self.workers} side by side")
        if total["failed"] or total["error"]:
            return 1
        return 0 if self.ended else NO_TESTS


def in_words(counts):
    """passed and failed always, the others where there are any."""
    return ", ".join(
        f"{counts.get(word, 0)} {word}" for word in WORDS if word in ("passed", "failed") or counts.get(word)
    )


def choose(arguments):
    """([(path, [node ids])] with the longest first, what is left of the arguments)"""
    chosen, others = {}, []
    for argument in arguments:
        path = Path(argument.partition("::")[0])
        if path.suffix == ".py" and path.exists():
            chosen.setdefault(path.resolve(), []).append(argument)
        elif path.resolve() != FOLDER:
            others.append(argument)
    files = chosen or dict.fromkeys(FOLDER.glob("test_*.py"), [])
    return sorted(files.items(), key=lambda item: (-SECONDS.get(item[0].stem, UNKNOWN_S), item[0])), others


def interrupt(signum, _):
    raise KeyboardInterrupt(signum)


def main(arguments):
    workers = min(len(os.sched_getaffinity(0)) + 1, WORKERS_MAX)  # two on two cores leave one of them idle
    if arguments[:1] == ["--workers"]:
        workers, arguments = max(1, int(arguments[1])), arguments[2:]
    files, others = choose(arguments)
    for how in (
        signal.SIGTERM,
        signal.SIGINT,
    ):  # SIGINT, too: who is started in the background ignores it, and so would pytest
        signal.signal(how, interrupt)
    with tempfile.TemporaryDirectory(prefix="lab-turns-") as turns:
        runner = Runner(workers, others, {**os.environ, "LAB_TURNS": turns, "PYTHONUNBUFFERED": "1"})
        try:
            runner.run(files)
        except KeyboardInterrupt:
            runner.stop()
            return 128 + signal.SIGINT
        return runner.sum_up()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
