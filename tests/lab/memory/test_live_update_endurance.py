"""200 live updates in a row, on a single host."""

import subprocess
from pathlib import Path

from lab.support.labs import make_lab
from lab.support.updated_guest import UpdatedGuest
from labkit.cluster import Cluster, wait_until

ROUNDS, UPDATES_PER_ROUND = 10, 20


def usage(guest):
    """Returns the descriptors of the agent and of QEMU, and the agent's heap in KiB."""
    agent = guest.on_host("pgrep -ox gantry-agent")[0]
    descriptors = sum(len(guest.on_host(f"ls /proc/{pid}/fd")) for pid in (agent, guest.only_qemu()))
    return descriptors, int(guest.on_host(f"grep RssAnon /proc/{agent}/status")[1])


def test_200_updates_damage_and_leak_nothing():
    with make_lab("endurance", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        with UpdatedGuest(cluster, "web") as guest:
            resources, pids, usages = guest.host_resources(), set(), []
            update = f"clusterctl live-update web --in-place >&2 && cat {guest.run_dir}/pid"
            for _ in range(ROUNDS):
                script = " && ".join([update] * UPDATES_PER_ROUND)
                pids.update(lab.exec("hostA", ["sh", "-c", script], timeout=300).stdout.splitlines())
                guest.assert_intact()
                usages.append(usage(guest))
            print("descriptors and KiB after each round:", usages)
            assert len(pids) == ROUNDS * UPDATES_PER_ROUND and guest.host_resources() == resources
            wait_until("no more descriptors than at first", lambda: usage(guest)[0] <= usages[0][0], 30)
            assert usages[-1][1] - usages[1][1] < 512
        subprocess.run(["qemu-img", "convert", lab.store_path("web.qcow2"), lab.store_path("web.raw")], check=True)
        disklog = Path(__file__).parent.parent / "support/guest/disklog"
        assert subprocess.check_output([disklog, lab.store_path("web.raw")], text=True).startswith("ok")
