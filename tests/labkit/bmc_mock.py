"""Management controllers for Debian's real fence agents, as a program that runs in the lab's hub.

    bmc_mock.py ADDRESS POWER_PORT HOST DELAY_S CERTIFICATE_AND_KEY

On REDFISH_PORT it serves the Redfish resources of HOST in front of the lab's power controller, and takes DELAY_S for
each request. On SILENT_PORT it accepts UDP and TCP and never replies, like the controller of a host without power.
"""

import json
import socket
import ssl
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

REDFISH_PORT, SILENT_PORT = 6240, 6241
SYSTEMS = "/redfish/v1/Systems"
SYSTEM = f"{SYSTEMS}/1"
RESET = f"{SYSTEM}/Actions/ComputerSystem.Reset"


class RedfishHandler(BaseHTTPRequestHandler):
    controller: tuple[str, int]
    host: str
    delay_s: float

    def power(self, verb: str) -> str:
        with socket.create_connection(self.controller) as connection:
            connection.sendall(f"{verb} {self.host}\n".encode())
            return connection.makefile().readline().split()[-1]

    def reply(self, resource: object) -> None:
        body = json.dumps(resource).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        time.sleep(self.delay_s)
        if self.path == SYSTEM:
            actions = {"#ComputerSystem.Reset": {"target": RESET}}
            self.reply({"PowerState": self.power("status").capitalize(), "Actions": actions})
        elif self.path == SYSTEMS:
            self.reply({"Members": [{"@odata.id": SYSTEM}]})
        else:
            self.reply({"Systems": {"@odata.id": SYSTEMS}})

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        time.sleep(self.delay_s)
        self.power({"On": "on", "ForceOff": "off"}[request["ResetType"]])
        self.reply({})


def serve(address: str, power_port: str, host: str, delay_s: str, certificate: str) -> None:
    RedfishHandler.controller = (address, int(power_port))
    RedfishHandler.host, RedfishHandler.delay_s = host, float(delay_s)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    with (
        socket.socket(type=socket.SOCK_DGRAM) as silent_udp,
        socket.create_server((address, SILENT_PORT)),
        ThreadingHTTPServer((address, REDFISH_PORT), RedfishHandler) as server,
    ):
        silent_udp.bind((address, SILENT_PORT))
        server.socket = context.wrap_socket(server.socket, server_side=True)
        print("ready", flush=True)
        server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
