"""The process: serves gRPC on a Unix socket to the program that has started it, and ends with that program."""

import gc
import os
import select
import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

THREADS_MAX = 1024  # -parallelism is the real limit, and a request to stop must never wait for a thread
NEW_CERTIFICATE = (
    "openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout - -days 30 "
    "-subj /CN=localhost -addext subjectAltName=DNS:localhost"
).split()
BEGIN_CERTIFICATE = b"-----BEGIN CERTIFICATE-----"


def serve(socket_path, client_certificate):
    """Returns when the parent has ended, or has asked for that."""
    parent, shutdown = os.pidfd_open(os.getppid()), os.eventfd(0)
    # One command starts this process up to four times, so the slow imports overlap with making the key.
    openssl = subprocess.Popen(NEW_CERTIFICATE, stdout=subprocess.PIPE)
    gc.disable()
    import grpc

    from gantry_provider import protocol
    from gantry_provider.provider import Provider

    gc.freeze()
    gc.enable()
    provider = Provider()

    def handler(call, request_class, reply_class):
        return grpc.unary_unary_rpc_method_handler(
            lambda request, _: reply_class(**provider.handle(call, request)),
            request_class.FromString,
            reply_class.SerializeToString,
        )

    def on_shutdown(_, context):
        provider.close()
        context.add_callback(lambda: os.eventfd_write(shutdown, 1))
        return b""

    services = {
        protocol.SERVICE: {call: handler(call, *classes) for call, classes in protocol.message_classes().items()},
        "plugin.GRPCController": {"Shutdown": grpc.unary_unary_rpc_method_handler(on_shutdown)},
    }
    handlers = [grpc.method_handlers_generic_handler(*service) for service in services.items()]
    server = grpc.server(ThreadPoolExecutor(THREADS_MAX), handlers)
    key, certificate = openssl.communicate()[0].split(BEGIN_CERTIFICATE)
    credentials = grpc.ssl_server_credentials([(key, BEGIN_CERTIFICATE + certificate)], client_certificate, True)
    server.add_secure_port(f"unix:{socket_path}", credentials)
    server.start()
    unpadded = "".join(certificate.decode().splitlines()[:-1]).rstrip("=")
    print(f"1|6|unix|{socket_path}|grpc|{unpadded}", flush=True)
    select.select([parent, shutdown], [], [])


def main():
    """Returns only with the text of an error."""
    client_certificate = os.environ.get("PLUGIN_CLIENT_CERT")
    if not client_certificate:
        return "This program is a plugin of OpenTofu and Terraform: run 'tofu init' and 'tofu apply' instead."
    # These reach the whole process group. The parent then calls StopProvider, and waits for the results.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    with tempfile.TemporaryDirectory(prefix="gantry-provider-") as directory:
        serve(f"{directory}/socket", client_certificate.encode())
    os._exit(0)  # no thread may go on changing the cluster for a parent that was killed
