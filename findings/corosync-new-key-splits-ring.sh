#!/bin/bash
# corosync 3.1.7: a reload that gives all nodes the same new key can split the ring, if one node is slow.
#
# Three nodes share one key file, which is replaced before each `corosync-cfgtool -R`. The main thread of the third gets
# the CPU only ten times a second, far within the token timeout: reloads with an unchanged key do no harm. With a new
# key, some reload ends with "Unable to decrypt packet" and "Members left: 3", although each node has logged that its
# crypto was reconfigured. The node comes back without another reload. So who fences at once after a
# change of the key switches a healthy node off.
#
# Needs root, python3 and the package archive. Three nodes in namespaces of their own; packages in a temporary folder.
set -euo pipefail
version=3.1.7-1+deb12u2
folder=$(mktemp -d -p /var/tmp) # each node has a /tmp of its own
trap 'rm -rf "$folder"' EXIT
chmod 777 "$folder"
cd "$folder"
apt-get -q download corosync=$version libcpg4=$version libcfg7=$version libcmap4=$version libquorum5=$version \
	libvotequorum8=$version libcorosync-common4=$version libknet1=1.25-1 libqb100=2.0.6-2 libnozzle1=1.25-1 \
	libnl-3-200 libnl-route-3-200 libstatgrab10 libnss3 libnspr4 libsqlite3-0 > /dev/null
for package in *.deb; do dpkg -x "$package" .; done

{
	printf '%s\n' 'totem {' 'version: 2' 'cluster_name: three' 'crypto_cipher: aes256' 'crypto_hash: sha256' \
		"keyfile: $PWD/key" '}'
	printf '%s {\n%s\n}\n' system 'move_to_root_cgroup: no' logging $'to_stderr: yes\nto_syslog: no'
	echo 'nodelist {'
	for n in 1 2 3; do printf 'node {\nname: node%d\nnodeid: %d\nring0_addr: 127.0.0.%d\n}\n' $n $n $n; done
	echo '}'
} > corosync.conf

cat > node <<'END_SH'
hostname "node$1"
for place in /etc /run /tmp /dev/shm /var/lib; do mount -t tmpfs none $place; done
mkdir -p /etc/libqb /var/lib/corosync
touch /etc/libqb/force-filesystem-sockets
exec usr/sbin/corosync -f -c "$PWD/corosync.conf" > "log$1" 2>&1
END_SH

cat > try.py <<'END_PY'
import ctypes, os, subprocess, threading, time
from pathlib import Path

DETACH, SEIZE, INTERRUPT = 17, 0x4206, 0x4207
relieved = threading.Event()


def logged(text, node=1):
    return Path(f"log{node}").read_text().count(text)


def slow_down(pid):
    ptrace = ctypes.CDLL(None).ptrace
    while not relieved.is_set() and ptrace(SEIZE, pid, None, None) == 0:
        ptrace(INTERRUPT, pid, None, None)
        os.waitpid(pid, 0)
        time.sleep(0.1)
        ptrace(DETACH, pid, None, None)
        time.sleep(0.002)


def reloads_split_ring(count, new_key):
    for _ in range(count):
        if new_key:
            Path("key").write_bytes(os.urandom(256))
        subprocess.run(["nsenter", "-m", f"-t{nodes[0].pid}", f"{os.getcwd()}/usr/sbin/corosync-cfgtool", "-R"],
                       check=True, stdout=subprocess.DEVNULL)
        time.sleep(7)  # well beyond the token timeout
        if any(logged("A processor failed", node) for node in (1, 2, 3)):
            return True
    return False


Path("key").write_bytes(os.urandom(256))
nodes = [subprocess.Popen(["unshare", "--mount", "--uts", "bash", "node", str(n)]) for n in (1, 2, 3)]
time.sleep(15)  # the ring forms
threading.Thread(target=slow_down, args=(nodes[2].pid,), daemon=True).start()
print("the same key splits the ring:", reloads_split_ring(10, False))
print("a new key splits the ring:", reloads_split_ring(60, True))
relieved.set()
time.sleep(30)
print("packets of node 3 could not be decrypted:", logged("Unable to decrypt packet from 127.0.0.3") > 0)
print("keys loaded by node 3, less those of node 1:", logged("crypto reconfigured", 3) - logged("crypto reconfigured"))
for line in [line for line in Path("log1").read_text().splitlines() if "A new membership" in line][-2:]:
    print(line.partition("was formed. ")[2])
END_PY

seen=$(timeout 600 unshare --mount --net --pid --fork --kill-child --mount-proc bash -c '
	ip link set lo up
	for n in 2 3; do ip address add 127.0.0.$n/8 dev lo; done
	LD_LIBRARY_PATH=$PWD/usr/lib/$(uname -m)-linux-gnu:$PWD/lib/$(uname -m)-linux-gnu python3 try.py')
expected='the same key splits the ring: False
a new key splits the ring: True
packets of node 3 could not be decrypted: True
keys loaded by node 3, less those of node 1: 0
Members left: 3
Members joined: 3'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "corosync $version behaves otherwise now" >&2; exit 1; }
