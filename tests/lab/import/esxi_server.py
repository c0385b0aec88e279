"""An HTTPS server that answers as an ESXi host does: the SOAP calls of an import, and the files of a datastore.

Its machines have the configurations in tests/fuzz/corpus/vsphere, with small disks. Those that run write to their disks
at each request for a file.
"""

import ctypes
import hashlib
import itertools
import random
import re
import ssl
import subprocess
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from esxi_disk import GRAIN, Disk

SAMPLES = Path(__file__).resolve().parents[2] / "fuzz/corpus/vsphere"
ENVELOPE = re.sub(r"(?s)<soapenv:Fault>.*</soapenv:Fault>", "{}", (SAMPLES / "licence.xml").read_text())
DATASTORE = "SAN 01"
PASSWORD = "s3<r&t wörd"
PAGE = 2  # machines in one answer; a host may send fewer than the client allows
CLONE_NEWNET = 0x40000000


class Fault(Exception):
    """args: its type, its text."""


class Cut(Exception):
    """The connection breaks in the middle of the answer."""


class Machine:
    numbers = itertools.count(1)

    def __init__(self, datastore, name, images, sample):
        number = next(self.numbers)
        self.id, self.name, self.uuid = str(number), name, str(uuid.UUID(int=0x564D << 112 | number))
        text = (SAMPLES / f"{sample}.xml").read_text()
        text = re.sub(r"(<macAddress>(?:\w\w:){3})\w\w", rf"\g<1>{number:02x}", text)
        self.sample = dict(re.findall(r"(?s)<propSet><name>([\w.]+)</name>(.*?)</propSet>", text))
        self.macs = re.findall("<macAddress>(.*?)<", self.sample["config.hardware.device"].replace("B2", "b2"))
        self.datastore = datastore
        (datastore / name).mkdir()
        self.disks = [Disk(datastore / name / f"{name}{f'_{i}' if i else ''}.vmdk", x) for i, x in enumerate(images)]
        self.snapshots, self.taken = [], 0
        self.running, self.busy, self.autostart = False, True, False
        self.stored = sum(disk.size for disk in self.disks)
        self.random = random.Random(name)

    def work(self, writes=8):
        """Leaves the first MiB alone, from which the guest boots."""
        for disk in self.disks if self.running and self.busy else []:
            for _ in range(writes):
                first = self.random.randrange(256, disk.size // GRAIN - 4)
                unmap = self.random.random() < 0.2
                for number in range(first, first + self.random.randint(1, 4)):
                    disk.top.write(number, None if unmap else self.random.randbytes(GRAIN))

    def power_on(self):
        self.running = True
        self.work()
        return self

    def shut_down(self):
        self.work()
        self.running = False
        for disk in self.disks:
            disk.top.close()

    def take_snapshot(self, kind="seSparse"):
        self.taken += 1
        self.snapshots.append(f"{self.id}-snapshot-{self.taken}")
        for disk in self.disks:
            disk.add_delta(kind)
        self.work()
        return self

    def delete_snapshot(self):
        self.snapshots.pop()
        for disk in self.disks:
            disk.merge_delta()

    def path(self, file):
        return f"[{DATASTORE}] {file.relative_to(self.datastore)}"

    def backing(self, layer):
        parent = f"<parent>{self.backing(layer.parent)}</parent>" if layer.parent else ""
        return f"<fileName>{self.path(layer.descriptor)}</fileName><diskMode>persistent</diskMode>{parent}"

    def devices(self):
        disks = iter(self.disks)

        def with_our_disk(found):
            disk = next(disks)
            sizes = f"<capacityInKB>{disk.size >> 10}</capacityInKB><capacityInBytes>{disk.size}</capacityInBytes>"
            return f"{found[1]}{self.backing(disk.top)}{found[2]}{sizes}"

        pattern = r'(?s)(FlatVer2BackingInfo">).*?(</backing>.*?)<capacityInKB>.*?</capacityInBytes>'
        return re.sub(pattern, with_our_disk, self.sample["config.hardware.device"])

    def snapshot_tree(self):
        tree = ""
        for name in reversed(self.snapshots):
            tag = "rootSnapshotList" if name == self.snapshots[0] else "childSnapshotList"
            tree = f'<{tag}><snapshot type="VirtualMachineSnapshot">{name}</snapshot>{tree}</{tag}>'
        return tree and f"<val><currentSnapshot>{self.snapshots[-1]}</currentSnapshot>{tree}</val>"

    def properties(self, names):
        values = {
            **self.sample,
            "name": f"<val>{escape(self.name)}</val>",
            "config.uuid": f"<val>{self.uuid}</val>",
            "config.hardware.device": self.devices(),
            "runtime.powerState": f"<val>{'poweredOn' if self.running else 'poweredOff'}</val>",
            "summary.storage": f"<val><committed>{self.stored}</committed></val>",
            "snapshot": self.snapshot_tree(),
            **({} if self.running else {"guest.net": "", "guest.ipStack": ""}),
        }
        sets = "".join(f"<propSet><name>{n}</name>{values[n]}</propSet>" for n in sorted(names) if values.get(n))
        return f'<objects><obj type="VirtualMachine">{self.id}</obj>{sets}</objects>'


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def respond(self, status, body=b"", headers=None):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def serve(self, what, reply):
        esxi = self.server
        with esxi.turn:
            esxi.requests.append(what)
            try:
                status = esxi.before(what)
                respond = (status, b"") if status else reply()
            except Cut:
                respond, self.close_connection = (200, b"<", {"Content-Length": 1000}), True
        self.respond(*respond)

    def has_session(self):
        return self.headers["Cookie"] in self.server.sessions

    def do_POST(self):
        call = ElementTree.fromstring(self.rfile.read(int(self.headers["Content-Length"])))[0][0]
        method = call.tag.removeprefix("{urn:vim25}")
        self.serve(method, lambda: self.soap(method, call))

    def soap(self, method, call):
        esxi, headers = self.server, {}
        try:
            if method == "Login":
                headers["Set-Cookie"] = f"{esxi.log_in(call)}; Path=/; HttpOnly; Secure;"
            elif method != "RetrieveServiceContent" and not self.has_session():
                raise Fault("NotAuthenticated", "The session is not authenticated.")
            if method == "Logout":
                esxi.sessions.remove(self.headers["Cookie"])
            value = "" if method in ("Login", "Logout") else getattr(esxi, method)(call)
            if self.headers["SOAPAction"] == '"urn:vim25/6.5"':  # a client gets only the types of its version
                value = value.replace('"VirtualTPM"', '"VirtualDevice"')
            status, body = 200, f'<{method}Response xmlns="urn:vim25"><returnval>{value}</returnval></{method}Response>'
        except Fault as fault:
            kind, text = fault.args
            status, body = 500, (
                f"<soapenv:Fault><faultcode>ServerFaultCode</faultcode><faultstring>{text}</faultstring>"
                f'<detail><{kind}Fault xmlns="urn:vim25" xsi:type="{kind}"/></detail></soapenv:Fault>'
            )
        return status, ENVELOPE.format(body).encode(), headers

    def do_GET(self):
        url = urlsplit(self.path)
        name = unquote(url.path).removeprefix("/folder/")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        self.serve(f"GET {Path(name).name} {first}-{last}", lambda: self.file(name, parse_qs(url.query), first, last))

    def file(self, name, query, first, last):
        esxi, path = self.server, self.server.datastore / name
        if not self.has_session():
            return 401, b""
        if query != {"dcPath": ["ha-datacenter"], "dsName": [DATASTORE]} or not path.is_file():
            return 404, b""
        if esxi.is_locked(path):
            return 500, b"<html><body>Internal Server Error</body></html>"
        for machine in esxi.machines.values():
            machine.work()
        with path.open("rb") as file:
            file.seek(first)
            data = file.read(last + 1 - first)
        return 206, data, {"Content-Range": f"bytes {first}-{first + len(data) - 1}/{path.stat().st_size}"}


class Esxi(ThreadingHTTPServer):
    """Listens on the loopback address of a host of the lab."""

    def __init__(self, lab, host, directory):
        self.datastore, self.certificate = directory / "datastore", directory / "rui.crt"
        self.datastore.mkdir()
        self.turn, self.sessions, self.logins = threading.Lock(), set(), itertools.count()
        self.reset()
        with ThreadPoolExecutor(1) as thread:
            thread.submit(self.listen_in, lab.enter_argv(host, [])[2]).result()
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
             "/CN=esx1", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", directory / "rui.key", "-out",
             self.certificate], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, directory / "rui.key")
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.url = f"esxi://root@127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def listen_in(self, pid):
        with open(f"/proc/{pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        super().__init__(("127.0.0.1", 0), Handler)

    def reset(self):
        self.machines, self.requests = {}, []
        # Is called with each request, as in `requests`. It can return an HTTP status, or raise Cut.
        self.before = lambda request: None
        self.free_licence = False
        self.locks_snapshots = False  # as on VMFS 6

    def thumbprint(self, digest="sha256"):
        return hashlib.new(digest, ssl.PEM_cert_to_DER_cert(self.certificate.read_text())).digest().hex(":").upper()

    def handle_error(self, request, address):
        """Clients are killed, and refuse the certificate. Other errors reach the test as broken connections."""

    def add(self, name, *images, sample="debian"):
        machine = Machine(self.datastore, name, images, sample)
        self.machines[machine.id] = machine
        return machine

    def is_locked(self, path):
        disks = [disk for machine in self.machines.values() if machine.running for disk in machine.disks]
        return any(path == x.extent for disk in disks for x in (disk.layers if self.locks_snapshots else [disk.top]))

    def log_in(self, call):
        if (call.findtext("{*}userName"), call.findtext("{*}password")) != ("root", PASSWORD):
            raise Fault("InvalidLogin", "Cannot complete login due to an incorrect user name or password.")
        cookie = f'vmware_soap_session="{next(self.logins):040x}"'
        self.sessions.add(cookie)
        return cookie

    # The methods of the API. There is none that changes a machine, but ShutdownGuest.

    def RetrieveServiceContent(self, _):
        return "<about><name>VMware ESXi</name><apiType>HostAgent</apiType><apiVersion>8.0.3.0</apiVersion></about>"

    def CreateContainerView(self, _):
        return "session[52a1]52b7"

    def RetrievePropertiesEx(self, call):
        target, names = call.find(".//{*}obj"), [path.text for path in call.iterfind(".//{*}pathSet")]
        if target.get("type") == "VirtualMachine":
            return self.machines[target.text].properties(names)
        if target.get("type") == "ContainerView":
            self.pages = [machine.properties(names) for machine in self.machines.values()]
            return self.ContinueRetrievePropertiesEx(call)
        entries = "".join(
            f'<powerInfo><key type="VirtualMachine">{machine.id}</key><startAction>powerOn</startAction></powerInfo>'
            for machine in self.machines.values() if machine.autostart
        )
        config = f"<val><defaults><enabled>true</enabled></defaults>{entries}</val>"
        return f"<objects><obj>ha-autostart-mgr</obj><propSet><name>config</name>{config}</propSet></objects>"

    def ContinueRetrievePropertiesEx(self, _):
        page, self.pages = self.pages[:PAGE], self.pages[PAGE:]
        return ("<token>0</token>" if self.pages else "") + "".join(page)

    def ShutdownGuest(self, call):
        if self.free_licence:
            raise Fault(
                "RestrictedVersion", "Current license or ESXi version prohibits execution of the requested operation."
            )
        self.machines[call.findtext("{*}_this")].shut_down()
        return ""
