"""No daemon crashes or hangs, the members agree, and `cluster verify` is clean after all repairs."""

import re
from collections import Counter

from lab.soak import witness
from lab.soak.subject import Subject, require
from lab.soak.world import CHECKER, eventually

# True remarks on what the users have configured. Subjects add others with deserves().
CONFIGURATION_FINDINGS = {
    "balloon-ignored",  # a maxmem for the bare guest, which has no balloon driver
    "one-host-only",  # an HA domain in a local pool
    "not-backed-up",  # no plan has the domain
    "replica-not-used",  # replication without an RPO
}
LOGS = ("init.log", "var-log-gantry/clusterd.log", "var-log-gantry/gantry-agent.log")
LOGGED_VIOLATIONS = {
    "daemon-crashed": re.compile(r"^lab: .* (has crashed|hangs)|by signal (4|6|7|8|11|31)\b|Assertion .* failed"),
    "members-diverge": re.compile(r"differs from (ours|that of .*) as of command"),
}
REFUSED_DECISION = re.compile(r"^(.*:\d)\d\.\d+ .*(a decision of this leader was refused .*)")  # 1: the period of 10 s
REFUSALS_MAX = 50  # of one decision in such a period; the manager pauses for at least 0.5 s after each
REPLICATED_FIELDS = {
    "domains": ("uuid", "state", "host", "starts", "labels", "state_since_ms"),
    "volumes": ("state", "size_bytes", "used_by"),
    "hosts": ("state", "role", "mode", "state_since_ms"),
}


class Health(Subject):
    def set_up(self):
        self._logs = witness.LogReader()
        self._refusals = Counter()

    def check_always(self):
        for host in self.world.lab.hosts:
            for log in LOGS:
                for line in self._logs.new_lines(self.world.lab.host_state(host) / log):
                    for check, pattern in LOGGED_VIOLATIONS.items():
                        require(not pattern.search(line), check, f"{host}: {line}")
                    if refused := REFUSED_DECISION.search(line):
                        self._refusals[key := refused.groups()] += 1
                        require(self._refusals[key] <= REFUSALS_MAX, "decision-repeated", f"{host}: {line}")

    def _differences(self):
        clients = {host: self.world.api_at(host, CHECKER) for host in self.world.lab.hosts}
        for kind, fields in REPLICATED_FIELDS.items():
            lists = {host: list(api.list(kind, fields)) for host, api in clients.items()}
            if len(set(map(str, lists.values()))) > 1:
                return lists
        return None

    def _undeserved_findings(self):
        self.world.refresh()
        return [
            f"{finding['kind']}: {finding['subject']}: {finding['text']}"
            for finding in self.world.findings()
            if not any(subject.deserves(finding) for subject in self.world.subjects)
        ]

    def deserves(self, finding):
        return finding["kind"] in CONFIGURATION_FINDINGS

    def check_settled(self):
        self.check_always()
        eventually("members-diverge", self._differences, 30)
        eventually("verify-not-clean", self._undeserved_findings)

    def check_empty(self):
        self.check_always()
        eventually("verify-not-clean", self.world.findings)
