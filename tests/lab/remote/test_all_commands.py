"""Runs each command of clusterctl from a laptop: with each documented right taken away, and with just these rights."""

import re

import pytest

from labkit.cluster import STORE
from labkit.codes import Status
from labkit.laptop import documented_rights

# "=> STATUS": the command gets past the check of its rights, but this cluster has nothing for it to work on.
SCRIPTS = {
    "domain": """
        vol create vms/d 4M; create d.cfg --no-start; edit d maxmem=96 maxvcpus=2; mem-max d 128; autostart d off
        protect d off; notes d text; cloud-init d --hostname h; cloud-init d --show; export d; showcmd d; plan start d
        block-attach d vms/more,qcow2,xvdb,rw; block-limit d xvda iops=500; block-list d; block-detach d xvdb
        vol attach vms/more d; vol detach vms/more; network-attach d; network-list d; network-detach d 0; vcpu-set d 1
        mem-set d 64; reset-nvram d --yes => CONSTRAINT; ha set d --priority 7
        image create a.iso --pool vms; image list; image show vms/a.iso; image check vms/a.iso
        cd-insert d hdc vms/a.iso; cd-eject d hdc; image delete vms/a.iso --yes
        start d --host hostA; list; show d; domid d
        domname 1; uptime d; top --batch --count 1; vcpu-list d; vcpu-pin d all all; sched d --weight 300
        set-data d role web; send-key d a; sysrq d h; screenshot d d.png; dump-core d d.core; trigger d reset
        reboot d --force; pause d; unpause d; migrate d hostB; live-update d --dry-run; save d; restore d --verify
        restore d; shutdown d --no-wait; destroy d; snapshot create d s; snapshot list; snapshot show d s
        snapshot revert d s --yes; snapshot delete d s --yes; rename d e; export e --format ova --to e.ova
        template create t --from e; template list; template show t; clone t c --no-start; delete c --yes
        vol delete vms/c --yes; template delete t --yes; import e.ova --pool vms --name imported
        create u.cfg --no-start; enroll-keys u --yes; device create g pci:1234:0001; pci-attach u g; pci-list u
        pci-detach u g; device create s usb:1234:0009; usbdev-attach u s; usb-list u; usbdev-detach u s
    """,
    "storage": f"""
        pool create own dir:/var/lib/gantry/own; pool list; pool show own; pool check vms; vol create vms/v 1M
        vol resize vms/v 2M; vol list; vol show vms/v; vol clone vms/v vms/w; vol export vms/w w.qcow2
        vol import vms/x w.qcow2; vol forget vms/w --yes; vol adopt vms/w; vol move vms/w own; vol delete own/w --yes
        vol verify vms/v => CONSTRAINT; vol promote vms/v hostB --yes => CONSTRAINT; pool delete own
        pool forget own --yes => NO_SUCH; replication set idle --to hostC --every 5m --rpo 10m => CONSTRAINT
        replication list; replication show idle => NO_SUCH; replication promote idle --yes => NO_SUCH
        replication delete idle --yes => NO_SUCH
        repo create r nfs://{STORE}/pool/r --key-file r.key; repo create q nfs://{STORE}/pool/q --key-file r.key
        repo list; backup create idle --to r; repo show r; backup list idle; backup show idle@last; backup verify idle
        restore --backup idle@last --as again; repo sync r q; backup delete idle@last --repo q --yes --force; repo gc q
        repo rotate-key r --key-file new.key; repo recover r --since 2026-01-01 => FAILED; repo delete q
        backup-plan set p --for idle --at 02:00 --to r; backup-plan list; backup-plan show p; backup-plan delete p
        objective set idle --rpo 24h --rto 15m; objective list; objective show idle; objective delete idle
    """,
    "access": """
        user create u --no-password; user passwd u --password-file secret; user list; user show u; role create r view
        role list; role show r; grant u r; revoke u r; role delete r; group list; group show g => NO_SUCH
        token create t --user u; token list; token show t; token delete t; mfa create u phone => USAGE; mfa list u
        mfa show u phone => NO_SUCH; mfa delete u phone => NO_SUCH; user delete u
        oidc set https://127.0.0.1:9 --client-id c --public; oidc show; oidc test => UNAVAILABLE; oidc delete
        project create p --pools vms; project set p --memory 1G; project list; project show p; vol create vms/p 1M
        project assign p vms/p; vol delete vms/p --yes; project delete p --yes; audit; cert list; cert show ca
        cert set secret => BAD_DATA; cert delete; cert rotate-ca; cluster token; cluster rotate-key
        cluster backup cluster.backup --passphrase-file secret; peer allow south --pool vms > south.token; peer list
        peer show south; peer create north 127.0.0.1 --token-file south.token
        peer set west 127.0.0.1 --token-file south.token => NO_SUCH; peer resolve idle --here => CONSTRAINT
        peer delete south
    """,
    "cluster": """
        help; version; completion bash; cluster status; cluster verify => FAILED; cluster set time-zone=UTC; metrics
        status; report --since 1h
        events; cpu-baseline; task list; task show 1; task watch 1; task cancel 1 => CONSTRAINT; ha disarm; ha status
        ha arm; whatif fail hostB; plan drain hostB; plan balance; net create n isolated; net list; net show n
        balance set rules; balance status; balance apply --dry-run; balance history
        net check n; net delete n; fw add f in tcp/22 from any; fw use f --for idle; fw list; fw show f; fw log
        fw test 192.0.2.1 idle:22; fw unuse f --for idle; fw remove f in tcp/22 from any; fw delete f
        device create k usb:1234:0001; device set k usb:1234:0002; device list; device show k; device delete k
        notify create n https://127.0.0.1:9/a; notify set n https://127.0.0.1:9/b; notify list; notify show n
        notify test n => FAILED; notify delete n; rule create r hosts hostA --for idle
        rule list; rule show r; rule check; rule delete r; label idle a=b
        cluster export | sed s,UTC,Europe/Berlin, > cluster.yaml; cluster apply cluster.yaml --yes
        host list; host show hostB; host label hostB a=b; host link; host cordon hostC; host uncordon hostC
        host drain hostC; host return hostC; cluster roll abort => NO_SUCH; cluster selftest; fence list
        fence show hostB; fence test hostB; fence history; fence delete hostB; fence set hostB fence_lab plug=hostB
        host power-on hostB
        host promote hostB; host demote hostZ => NO_SUCH; fence run hostC --yes; fence wait hostC
        fence confirm hostC --yes; host delete hostC --yes
    """,
}
# In test_login.py, and backup/test_backup_files.py.
ELSEWHERE = {"login", "logout", "console", "vnc", "backup files"}
ELSEWHERE |= {f"context {verb}" for verb in ("list", "show", "use", "delete")}
RIGHTS = documented_rights()
ALL_RIGHTS = {right for entry in RIGHTS.values() if entry for rights in entry for right in rights}


def steps_of(script):
    """Yields (the command's name, its line, its exit status)."""
    for step in re.split(r"[;\n]\s*", script.strip()):
        line, _, status = step.partition(" => ")
        yield next(name for name in RIGHTS if f"{line} ".startswith(f"{name} ")), line, Status[status or "OK"]


@pytest.fixture(scope="module")
def shell(cluster):
    for name in ("d", "idle"):
        disks = [f"vms/{name},qcow2,xvda,rw", ",raw,hdc,cdrom"]
        cluster.put_file("hostA", f"/run/{name}.cfg", f"name='{name}'\ntype='hvm'\nmemory=64\nvnc=1\ndisk={disks}\n")
    uefi = "name='u'\ntype='hvm'\nmemory=256\nfirmware='uefi'\ndisk=['vms/more,qcow2,xvda,rw']\n"
    cluster.put_file("hostA", "/run/u.cfg", uefi)
    cluster.put_file("hostA", "/run/a.iso", ("\0" * 32769 + "CD001").ljust(1 << 16, "\0"))
    cluster.put_file("hostA", "/run/secret", "not-a-secret-at-all\n")
    for name in ("idle", "more"):
        cluster.ctl("vol", "create", f"vms/{name}", "4M")
    cluster.ctl("create", "/run/idle.cfg", "--no-start", host="hostA")
    for name in "rq":
        cluster.lab.store_path(name).mkdir()
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "/var/lib/gantry/own"])
    cluster.lab.remote = True
    return lambda line: cluster.lab.exec("hostA", ["sh", "-c", f"cd /run && {line}"], check=False, timeout=120)


def test_each_command_has_documented_rights_and_a_test(shell):
    overview = shell("clusterctl help --all").stdout.split("Options of every command:")[0]
    assert set(re.findall(r"^  (\S+(?: \S+)?)(?:  |$)", overview, re.M)) == set(RIGHTS)
    tested = {name for script in SCRIPTS.values() for name, _, _ in steps_of(script)}
    assert tested | ELSEWHERE == {name for name in RIGHTS if RIGHTS[name]}


def test_commands_of_a_host_are_refused(shell):
    for line in [*(f"{name} x" for name in RIGHTS if not RIGHTS[name]), "host link set hostA=192.0.2.1 --offline"]:
        done = shell(f"XDG_CONFIG_HOME=/run GANTRY_CONTEXT=any clusterctl {line}")
        assert done.returncode == Status.USAGE and "--context local" in done.stderr, done


@pytest.mark.parametrize("subject", SCRIPTS)
def test_documented_rights_are_necessary_and_sufficient(shell, subject):
    faults = []
    for name, line, status in steps_of(SCRIPTS[subject]):
        for right in RIGHTS[name][0] - {"view"}:
            done = shell(f"LAB_RIGHTS='{' '.join(ALL_RIGHTS - {right})}' clusterctl {line}")
            if done.returncode != Status.PERMISSION:
                faults.append(f"{line}, without '{right}': status {done.returncode}: {done.stderr}")
        done = shell(f"clusterctl {line}")
        if done.returncode != status:
            faults.append(f"{line}: status {done.returncode}: {done.stderr}")
    assert not faults, "\n".join(faults)
