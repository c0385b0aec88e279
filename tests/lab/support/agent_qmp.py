"""Uses the QMP connection of an agent that has one domain."""

# QEMU serves one client on each monitor, so this borrows the agent's socket as `qmp`, with pidfd_getfd(2).
BORROW_QMP = """
import contextlib, ctypes, os, socket, sys
agent = os.pidfd_open(int(sys.argv[1]))
for fd in os.listdir(f"/proc/{sys.argv[1]}/fd"):
    with contextlib.suppress(OSError, ValueError):
        borrowed = socket.socket(fileno=ctypes.CDLL(None).syscall(438, agent, int(fd), 0))
        if str(borrowed.getpeername()).endswith(sys.argv[2]):
            qmp = borrowed
"""


def with_agent_qmp(cluster, host, monitor, statement):
    pid = cluster.lab.services(host)["gantry-agent"]["pid"]
    cluster.lab.exec(host, ["/usr/bin/python3", "-c", BORROW_QMP + statement, str(pid), monitor])
