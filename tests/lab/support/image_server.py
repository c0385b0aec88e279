"""A web server with disk images in the lab's hub, for HTTP and HTTPS.

Below /breaks/ a connection breaks in the middle of the file, unless it asks for a range. Below /stalls/ it sends half
of the file and then nothing more. /private/ needs USER, and /to-http/ redirects to HTTP. While the directory has a
file `held`, the answers wait.
"""

import base64
import contextlib
import http.server
import socketserver
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

ADDRESS = "10.79.0.254"
HTTP, HTTPS = f"http://{ADDRESS}:8080", f"https://{ADDRESS}:8444"
USER = "reader:hush-password"


@contextlib.contextmanager
def serving(lab, directory):
    """Serves the directory. It gets the files ca.crt and ranges.log."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=images", "-addext",
                    f"subjectAltName=IP:{ADDRESS}", "-keyout", "ca.key", "-out", "ca.crt"],
                   cwd=directory, check=True, capture_output=True)
    with lab.spawn_in_hub([sys.executable, "-I", __file__, str(directory)], stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline()
            yield directory
        finally:
            process.kill()


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status, headers):
        self.send_response_only(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()

    def do_GET(self):
        path = Path(self.path.partition("?")[0])
        mode, file = path.parent.name, Path(sys.argv[1], path.name)
        while Path(sys.argv[1], "held").exists():
            time.sleep(0.1)
        if mode == "to-http":
            self.reply(302, {"Location": f"{HTTP}/{path.name}"})
        elif mode == "private" and self.headers["Authorization"] != f"Basic {base64.b64encode(USER.encode()).decode()}":
            self.reply(401, {})
        elif file.is_file():
            self.send_file(file, mode)
        else:
            self.reply(404, {})

    def send_file(self, file, mode):
        size, first = file.stat().st_size, int(self.headers.get("Range", "bytes=0-")[len("bytes=") : -1])
        headers = {"Content-Length": size - first, "ETag": f'"{size}"'}
        if first:
            headers["Content-Range"] = f"bytes {first}-{size - 1}/{size}"
            file.with_name("ranges.log").write_text(str(first))
        self.reply(206 if first else 200, headers)
        count = (size // 2 if mode == "stalls" or (mode == "breaks" and not first) else size) - first
        with file.open("rb") as data:
            if count:
                self.connection.sendfile(data, first, count)
        if mode == "stalls":
            self.rfile.read()


def main():
    socketserver.TCPServer.allow_reuse_address = True
    plain, secure = (socketserver.ThreadingTCPServer((ADDRESS, int(url[-4:])), Handler) for url in (HTTP, HTTPS))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(Path(sys.argv[1], "ca.crt"), Path(sys.argv[1], "ca.key"))
    secure.socket = context.wrap_socket(secure.socket, server_side=True)
    threading.Thread(target=plain.serve_forever).start()
    print("ready", flush=True)
    secure.serve_forever()


if __name__ == "__main__":
    main()
