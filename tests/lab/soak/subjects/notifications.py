"""Notifications and events. A webhook gets its messages, and an acknowledged event is recorded once."""

import itertools
import socketserver
import threading
from http.server import BaseHTTPRequestHandler

from lab.soak.expected import Expected
from lab.soak.subject import Subject, operation, require
from lab.soak.world import eventually
from labkit.layout import HUB_ADDRESS

TARGETS = ("chat", "pager")
EVENT_KIND = "soak"
RETRY_MAX_S = 300  # of a delivery


def targets(world):
    return world.notifications.expected.existing()


class Webhook(BaseHTTPRequestHandler):
    timeout = 30

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.paths.append(self.path)
        self.send_response_only(204)
        self.end_headers()


class Notifications(Subject):
    """expected: whether each target gets only errors. events: the subjects of the acknowledged ones."""

    def set_up(self):
        self.server = self.world.enter_context(socketserver.ThreadingTCPServer((HUB_ADDRESS, 0), Webhook))
        self.server.paths, self.server.daemon_threads, self.numbers = [], True, itertools.count()
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.world.callback(self.server.shutdown)

    def begin_episode(self):
        self.expected, self.events = Expected(), []
        self.set_target.function(self, self.world.admin, TARGETS[0], False)

    @operation("POST notifications", weight=0.3, name=TARGETS, errors_only=(False, True))
    def set_target(self, api, name, errors_only):
        url = f"http://{HUB_ADDRESS}:{self.server.server_address[1]}/{name}"
        body = {"target": {"name": name, "url": url, "errors_only": errors_only}, "change": name in targets(self.world)}
        with self.expected.setting(name, errors_only):
            api.post("notifications", body)

    @operation("DELETE notifications/{}", weight=0.15, name=targets)
    def delete_target(self, api, name):
        with self.expected.setting(name, None):
            api.delete(f"notifications/{name}")

    @operation("POST notifications/{}/test", weight=0.15, name=targets)
    def test_target(self, api, name):
        before = len(self.server.paths)
        api.post(f"notifications/{name}/test")
        require(f"/{name}" in self.server.paths[before:], "notification-lost", f"the test of {name}")

    @operation("POST events", weight=0.3, severity=("info", "error"))
    def record_event(self, api, severity):
        subject = f"step {next(self.numbers)}"
        api.post("events", {"severity": severity, "subject": subject, "kind": EVENT_KIND, "text": subject})
        self.events.append(subject)

    def _undelivered(self):
        found = self.world.admin.list("notifications")
        return [target for target in found if (target["progress"] or {}).get("waiting")]

    def check_settled(self):
        actual = {target["name"]: target["errors_only"] for target in self.world.admin.list("notifications")}
        require(not (differences := self.expected.differences(actual)), "target-changed", differences)
        self.expected.settle(actual)
        events = list(self.world.admin.list("events", ["subject", "count"])) if self.events else []
        while self.events:
            subject = self.events.pop()
            count = sum(event["count"] for event in events if event["subject"] == subject)
            require(count == 1, "event-not-recorded-once", f"{subject}: {count} times")
        eventually("notification-lost", self._undelivered, RETRY_MAX_S)

    def clean_up(self):
        for name in self.expected.existing():
            self.world.admin.delete(f"notifications/{name}")
