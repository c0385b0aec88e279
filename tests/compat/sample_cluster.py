"""Runs a cluster in the lab through its usual work, and takes the files that it has written. Its keys protect
nothing."""

import shutil
from pathlib import Path

from lab.support.labs import make_lab
from labkit.cluster import Cluster

KEY = "0123456789abcdef" * 4  # also the passphrase
KERNEL = "/var/lib/gantry/guest"
DOMAIN = f"""name = "web1"
type = "pv"
kernel = "{KERNEL}"
extra = "gw.ip=10.80.0.51 gw.mb=4 gw.rate=0 gw.tick_ms=500"
memory = 32
vcpus = 1
on_crash = "restart"
disk = ["vms/web1,qcow2,xvda,rw"]
vif = ["mac=00:16:3e:00:00:01"]
"""
# Later releases must derive the same state from the log of these commands: add those of each new feature.
WORK = """
vol import vms/web1 /run/disk --format raw --to qcow2
create /run/domain.cfg --host hostA
cluster apply /run/cluster.yaml --yes
user create anna --no-password
grant anna operator
token create script --user anna
vol create mirror/data 4M
vol create vms/spare 4M
vol resize vms/spare 8M
pause web1
unpause web1
snapshot create web1 first
backup create web1
restore --backup web1 --as copy
backup create web1
block-attach copy vms/spare
block-detach copy xvdb
vol delete vms/spare --yes
rename copy golden
template create base --from golden
clone base db1 --no-start
clone base db2 --no-start
protect db1 on
delete db2 --volumes --yes
snapshot revert web1 first --host hostA --force --yes
snapshot delete web1 first --yes
start db1 --host hostA
save db1 vms/saved
host cordon hostB
migrate web1 hostC
"""


def work(cluster):
    for line in WORK.strip().splitlines():
        print(f"clusterctl {line}", flush=True)
        cluster.ctl(*line.split(), host="hostA")
    cluster.lab.kill("hostC")
    cluster.wait_state("web1", "running", 180, host="hostA")
    cluster.ctl("cluster", "backup", "/var/lib/gantry/cluster.backup", "--passphrase-file=/run/key", host="hostA")


def take_files(cluster, directory):
    lab, pool = cluster.lab, cluster.lab.store_path()
    record = lab.exec("hostA", ["sh", "-c", "cat /run/gantry/domains/*/state.json"]).stdout
    (directory / "state.json").write_text(record)
    lab.kill("hostA", "hostB")  # the databases keep their WAL
    state = lab.host_path("hostA", "/var/lib/gantry")
    files = [*state.glob("clusterd.db*"), *state.glob("audit.db*"), state / "cluster.backup", pool / "saved.image"]
    files += [lab.host_path("hostA", "/etc/gantry/host.yaml"), lab.host_path("hostC", "/var/lib/gantry/worker")]
    for file in files:
        shutil.copy(file, directory)
    for file in state.glob("clusterd.db*"):
        shutil.copy(file, directory / file.name.replace("clusterd", "snapshot"))
    shutil.copytree(pool / "vault", directory / "repository", ignore=shutil.ignore_patterns("reserve"))
    (directory / "leases").mkdir()
    for file in pool.rglob("lease.*"):
        shutil.copy(file, directory / "leases")


def write_samples(directory):
    inputs = {"key": KEY, "domain.cfg": DOMAIN, "cluster.yaml": Path(__file__).with_name("cluster.yaml").read_text()}
    with make_lab("samples", token=5000) as lab:
        cluster = Cluster(lab, workers=["hostC"])
        cluster.create_all()
        lab.store_path("vault").mkdir()
        for host in lab.hosts:
            shutil.copy(lab.guest_files(bare=True)[0], lab.host_path(host, KERNEL))
            lab.host_path(host, "/var/lib/gantry/mirror").mkdir()
        for name, text in inputs.items():
            (directory / name).write_text(text)
            cluster.put_file("hostA", f"/run/{name}", text)
        lab.exec("hostA", ["sh", "-c", "yes sample | head -c 3M > /run/disk && truncate -s 9M /run/disk"])
        work(cluster)
        take_files(cluster, directory)
