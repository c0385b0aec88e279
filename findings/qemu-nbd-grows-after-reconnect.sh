#!/bin/bash
# QEMU 7.2.22: a disk on an NBD export that has grown cannot be resized until the guest happens to access it.
#
# NBD has no way to announce a new size, so the server closes the connection, and QEMU learns the size when it connects
# again (reconnect-delay). But an idle QEMU does not connect again: only a read or a write makes it. block_resize does
# not, and fails with "Cannot grow NBD nodes" however long one waits. After one read the same command succeeds.
#
# Needs python3, qemu-system-x86 and qemu-utils (Debian 12: 1:7.2+dfsg-7+deb12u18+b3). No guest runs.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
truncate -s 1M disk.img

cat > grow.py <<'END_PY'
import json, os, socket, subprocess, time

MIB = 1 << 20


def serve():
    server = subprocess.Popen(["qemu-nbd", "-t", "-f", "raw", "-k", os.path.abspath("nbd"), "disk.img"])
    while not os.path.exists("nbd"):
        time.sleep(0.1)
    return server


def ask(command, **arguments):
    arguments = {key.replace("_", "-"): value for key, value in arguments.items()}
    ours.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
    answer = next(answer for answer in map(json.loads, answers) if "event" not in answer)
    return answer["error"]["desc"] if "error" in answer else "ok"


server = serve()
ours, theirs = socket.socketpair()
qemu = subprocess.Popen(
    ["qemu-system-x86_64", "-M", "none", "-nodefaults", "-display", "none"]
    + ["-blockdev", "driver=nbd,server.type=unix,server.path=nbd,reconnect-delay=60,node-name=export"]
    + ["-blockdev", "driver=raw,file=export,node-name=disk"]
    + ["-chardev", f"socket,id=qmp,fd={theirs.fileno()}", "-mon", "chardev=qmp,mode=control"],
    pass_fds=[theirs.fileno()],
)
answers = ours.makefile()
answers.readline()
ask("qmp_capabilities")
server.terminate()
server.wait()
os.truncate("disk.img", 2 * MIB)
server = serve()
time.sleep(5)
print("idle:", ask("block_resize", node_name="disk", size=2 * MIB))
ask("human-monitor-command", command_line='qemu-io export "read -q 0 512"')
print("after a read:", ask("block_resize", node_name="disk", size=2 * MIB))
ask("quit")
qemu.wait()
server.terminate()
END_PY
qemu-system-x86_64 --version | sed -n 1p
got=$(timeout 120 python3 grow.py)
echo "$got"
diff <(echo "$got") - <<'END'
idle: Cannot grow NBD nodes
after a read: ok
END
