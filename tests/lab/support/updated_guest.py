"""A Linux guest for live updates, which verifies its memory and its disk, and keeps a TCP connection."""

import subprocess
import time

from labkit.cluster import wait_until

PORT = 2222
# Sends numbers all the time, and compares the echo. Answers each line of its input with their count.
ECHO_CLIENT = f"""
import itertools, select, socket, sys
connection = socket.create_connection((sys.argv[1], {PORT}), timeout=120)
echo = connection.makefile("rb")
for count in itertools.count():
    asked = select.select([sys.stdin], [], [], 0.02)[0]
    if asked and not sys.stdin.readline():
        break
    connection.sendall(b"%d\\n" % count)
    assert echo.readline() == b"%d\\n" % count
    if asked:
        print(count, flush=True)
"""


class UpdatedGuest:
    def __init__(self, cluster, name, host="hostA", more=(), extra="", **config):
        self.cluster, self.name, self.observer = cluster, name, cluster.lab.observer
        config = {"mb": 16, "rate": 2, "volume_format": "qcow2", **config}
        more = ["gantry_live_update = 1", *more]
        self.address = cluster.add_guest(name, host=host, extra=f"gw.listen={PORT} {extra}", more=more, **config)
        self.checked = self.observer.last_tick(self.address)
        self.run_dir = f"/run/gantry/domains/{self.domain()['spec']['uuid']}"
        cluster.console(name, "status", "STATUS")
        self.client = cluster.lab.spawn_in_hub(
            ["/usr/bin/python3", "-Ic", ECHO_CLIENT, self.address], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.client.kill()
        self.client.wait()
        self.cluster.ctl("destroy", self.name, check=False)

    def domain(self):
        return self.cluster.domain(self.name)

    def on_host(self, command):
        """Returns the words that a shell command prints on its host."""
        return self.cluster.lab.exec(self.domain()["host"], ["sh", "-c", command], check=False).stdout.split()

    def qemus(self):
        return self.on_host(f"pgrep -x qemu:{self.name}")

    def only_qemu(self):
        return wait_until("one QEMU", lambda: len(pids := self.qemus()) == 1 and pids[0], 30)

    def update(self):
        old = self.only_qemu()
        self.cluster.ctl("live-update", self.name, "--in-place")
        assert self.only_qemu() != old

    def assert_intact(self):
        """It is the same boot, still writes to its disk, has found no damage, and has kept its connection."""
        now = self.observer.wait_tick(self.address)
        assert now and now.boot == self.checked.boot, now

        def has_written():
            tick = self.observer.wait_tick(self.address, since=time.monotonic())
            return tick and (tick.disk_records > now.disk_records or tick.disk_errors)

        wait_until("it writes to its disk", has_written, 30)
        assert "VERIFY ok" in self.cluster.console(self.name, "verify", "VERIFY")
        assert not self.observer.faults(self.address, since=self.checked.time)
        self.checked = now
        self.client.stdin.write(b"\n")
        self.client.stdin.flush()
        assert self.client.stdout.readline(), "its TCP connection is broken"

    def host_resources(self):
        """What a live update creates on the host, and has to remove."""
        return {
            "files": set(self.on_host(f"ls {self.run_dir}")) - {"stood-still"},
            "taps": len(self.on_host("ip -br link | grep -o '^vif[^ ]*'")),
            "processes": len(self.on_host("pgrep 'qemu|gantry-log|gantry-firmware|swtpm'")),
        }
