"""The lab of a soak test, and the last view of its cluster."""

import contextlib
import json
import tempfile
import time
from pathlib import Path

from lab.soak.api import gantry  # noqa: F401
from lab.soak.journal import RecordingClient
from lab.soak.subject import ADMINS, Violation
from lab.support.labs import make_lab
from labkit import linux
from labkit.cluster import Cluster, wait_until
from labkit.layout import LabError, host_address

MIB = 1 << 20
WORKER = "hostD"
RETRY_S = 10  # of an operation, if no host takes it
RESTORE_TEST = "restore-test-"  # such domains come and go by themselves, so views omit them
CHECKER = "checker"
CHECKER_RETRY_S = 90
LOG_WAIT_S = 30


def eventually(check, complaint, timeout_s=60):
    """Polls until complaint() returns nothing. After the timeout its last value is the message of a Violation."""
    last, logged = None, time.monotonic()

    def is_gone():
        nonlocal last, logged
        last = None
        last = complaint()
        if last and time.monotonic() - logged > LOG_WAIT_S:
            logged = time.monotonic()
            print(f"{time.strftime('%T')} # waiting, against {check}: {last}", flush=True)
        return not last

    try:
        wait_until(check, is_gone, timeout_s, interval=0.3)
    except LabError:
        if not last:
            raise
        raise Violation(check, last) from None


class View:
    """The lists of the API at one moment. Objects are dicts as in docs/admin/json.md."""

    def __init__(self, api):
        self.hosts, self.domains, self.templates, self.pools = (
            {item["name"]: item for item in api.list(kind)} for kind in ("hosts", "domains", "templates", "pools")
        )
        self.volumes = {f"{item['pool']}/{item['name']}": item for item in api.list("volumes")}
        self.restore_tests = {item["uuid"] for name, item in self.domains.items() if name.startswith(RESTORE_TEST)}
        self.domains = {name: item for name, item in self.domains.items() if not name.startswith(RESTORE_TEST)}
        self.volumes = {name: item for name, item in self.volumes.items() if RESTORE_TEST not in str(item["used_by"])}

    def domains_in(self, *states):
        return [name for name, domain in self.domains.items() if domain["state"] in states]


class World(contextlib.ExitStack):
    """Three members and a worker, with fence devices and the NFS pool "vms". This process is in the hub's network.

    Each subject is an attribute with the name of its module: world.backups.
    admin: the API for checks and hooks. view: as of the end of the last round, or the last refresh().
    faults: the steps of the lasting faults. directory: for temporary files; the hosts see it, too.
    journal: the Requests of all clients. is_sequential: one operation runs, without a fault.
    repaired: the time.monotonic() of the last repair of a fault.
    """

    def __init__(self, subject_classes):
        super().__init__()
        self.faults, self.tokens, self._clients = [], {}, {}
        self.journal, self.is_sequential, self.repaired = [], False, 0
        self.subjects = [subject_class(self) for subject_class in subject_classes]
        for subject in self.subjects:
            setattr(self, subject.module_name, subject)

    def start(self):
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="soak-")))
        self.directory.chmod(0o1777)
        self.lab = self.enter_context(make_lab("soak", hosts=4))
        self.hub_pid = json.loads((self.lab.state / "supervisor.json").read_text())["pid"]
        self.enter_context(linux.network_of(self.hub_pid))
        self.cluster = Cluster(self.lab, workers=[WORKER], links=2)
        for subject in self.subjects:
            subject.prepare_hosts()
        self.lab.kill(*self.lab.hosts)
        for host in self.lab.hosts:
            self.lab.on(host)
        self.cluster.create_all()
        for user in (CHECKER, *ADMINS):
            self.cluster.ctl("user", "create", user, "--no-password")
            self.cluster.ctl("grant", user, "admin")
            self.tokens[user] = self.cluster.ctl("token", "create", user, "--user", user, "--days", 365).stdout.strip()
        self.call("set_up")

    def _new_client(self, hosts, user, retry_s):
        ca = str(self.lab.host_path(min(hosts), "/etc/gantry/pki/ca.crt"))
        client = RecordingClient(self, list(map(host_address, hosts)), self.tokens[user], ca, retry_s)
        client.user = user
        return client

    def api(self, user):
        """Returns the client of a user in `tokens`. Users begin at different hosts."""
        token = self.tokens[user]
        if token not in self._clients:
            first = list(self.tokens).index(user) % len(self.lab.hosts)
            retry_s = CHECKER_RETRY_S if user == CHECKER else RETRY_S
            self._clients[token] = self._new_client(self.lab.hosts[first:] + self.lab.hosts[:first], user, retry_s)
        return self._clients[token]

    @property
    def admin(self):
        return self.api(CHECKER)

    def api_at(self, host, user):
        """Returns a new client that uses only this host."""
        return self._new_client([host], user, CHECKER_RETRY_S)

    def reconnect(self):
        """Closes all connections. The next ones read the CA again."""
        self._clients = {}

    def refresh(self):
        self.view = View(self.admin)
        return self.view

    def had_fault_since(self, moment):
        """moment: of time.monotonic()."""
        return bool(self.faults) or self.repaired >= moment or self.outages.disturbed_since(moment)

    def findings(self):
        """Returns those of `cluster verify`."""
        return self.admin.get("cluster/verify")["findings"]

    def call(self, hook, reverse=False):
        """Calls a hook of each subject, with a new view."""
        for subject in self.subjects[:: -1 if reverse else 1]:
            if hook in vars(type(subject)):
                self.refresh()
                getattr(subject, hook)()
        self.refresh()
