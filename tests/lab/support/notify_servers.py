"""A mail server (aiosmtpd) and a webhook's receiver for the lab's hub.

    notify_servers.py DIRECTORY

DIRECTORY has server.crt and server.key. Each message becomes a line of DIRECTORY/got. While DIRECTORY/mail-down exists,
mail is refused; while DIRECTORY/hook-hangs does, the receiver takes a request and does not answer. While
DIRECTORY/refuse exists, both refuse for good each message that matches the regular expression in it.
"""

import asyncio
import contextlib
import email
import email.policy
import json
import re
import ssl
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from aiosmtpd.smtp import SMTP, AuthResult

SMTPS, STARTTLS, PLAIN, HTTPS = 465, 587, 25, 443
USER, PASSWORD = "gantry@example.org", "mail-password"


def keep(directory, **message):
    with open(directory / "got", "a") as got:
        got.write(json.dumps(message) + "\n")


def is_refused(directory, text):
    with contextlib.suppress(FileNotFoundError):
        return bool(re.search((directory / "refuse").read_text(), text, re.S))
    return False


class Mailbox:
    def __init__(self, directory):
        self.directory = directory

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone@"):
            return "550 5.1.1 no such mailbox"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        if (self.directory / "mail-down").exists():
            return "451 4.3.0 the disk is full"
        if is_refused(self.directory, envelope.content.decode().replace("=\r\n", "")):
            return "554 5.7.1 this is not wanted"
        keep(
            self.directory, way="mail", sender=envelope.mail_from, to=envelope.rcpt_tos, data=envelope.content.decode()
        )
        return "250 2.0.0 queued in the hub"


def check_password(server, session, envelope, mechanism, login):
    return AuthResult(success=(login.login, login.password) == (USER.encode(), PASSWORD.encode()), handled=False)


class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if is_refused(self.server.directory, body):
            self.send_error(400)
            return
        known = self.path.startswith("/hooks/")
        if known:
            keep(self.server.directory, way="hook", path=self.path, headers=dict(self.headers), data=body)
        while (self.server.directory / "hook-hangs").exists():
            time.sleep(0.1)
        reply = b"ok" if known else f"Cannot POST {self.path}".encode()
        self.send_response(200 if known else 404)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)


async def serve(directory):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(directory / "server.crt", directory / "server.key")
    hook = ThreadingHTTPServer(("", HTTPS), Hook, bind_and_activate=False)
    hook.directory = directory
    hook.socket.bind(("", HTTPS))  # its own way looks the host's name up
    hook.server_activate()
    hook.socket = tls.wrap_socket(hook.socket, server_side=True)
    threading.Thread(target=hook.serve_forever, daemon=True).start()

    def session(**options):
        return lambda: SMTP(Mailbox(directory), hostname="hub", authenticator=check_password, **options)

    listen = asyncio.get_running_loop().create_server
    await listen(session(auth_required=True, auth_require_tls=False), "0.0.0.0", SMTPS, ssl=tls)
    await listen(session(auth_required=True, tls_context=tls, require_starttls=True), "0.0.0.0", STARTTLS)
    await listen(session(), "0.0.0.0", PLAIN)
    (directory / "got").touch()
    await asyncio.Event().wait()


@contextlib.contextmanager
def running(lab, directory):
    """For tests: creates the directory with a certificate, and runs the servers in the lab's hub."""
    from labkit.cluster import wait_until  # the servers themselves run without labkit
    from labkit.layout import HUB_ADDRESS, PYTHON

    directory.mkdir()
    certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=hub"
    files = f"-addext subjectAltName=IP:{HUB_ADDRESS} -keyout server.key -out server.crt"
    subprocess.run(f"{certificate} {files}".split(), cwd=directory, check=True, capture_output=True)
    process = lab.spawn_in_hub([PYTHON, "-B", __file__, str(directory)], stderr=subprocess.DEVNULL)
    try:
        wait_until("the servers listen", (directory / "got").exists, 60)
        yield
    finally:
        process.kill()
        process.wait()


def received(directory, way):
    lines = (directory / "got").read_text().split("\n")[:-1]
    return [message for message in map(json.loads, lines) if message["way"] == way]


def mails(directory):
    return [email.message_from_string(got["data"], policy=email.policy.default) for got in received(directory, "mail")]


if __name__ == "__main__":
    asyncio.run(serve(Path(sys.argv[1])))
