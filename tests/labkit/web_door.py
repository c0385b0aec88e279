"""Forwards a port of this machine to a lab, whose networks are not reachable otherwise.

    python3 -m labkit.web_door PORT SUPERVISOR ADDRESS...     from 127.0.0.1:PORT to port 8443 of a host that answers

Ends with the lab's supervisor, a process's number.
"""

import asyncio
import contextlib
import ctypes
import os
import socket
import sys

HTTPS_PORT = 8443
CONNECT_TIMEOUT_S = 2
CLONE_NEWNET = 0x40000000


async def copy(reader, writer):
    with contextlib.suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    writer.close()


async def connect(addresses):
    """Returns the streams of the first host that answers, or None. One that does not moves to the list's end."""
    for address in list(addresses):
        try:
            return await asyncio.wait_for(asyncio.open_connection(address, HTTPS_PORT), CONNECT_TIMEOUT_S)
        except OSError:  # it has no power
            addresses.remove(address)
            addresses.append(address)
    return None


async def serve(listener, addresses, supervisor):
    async def relay(reader, writer):
        host = await connect(addresses)
        if not host:
            writer.close()
            return
        await asyncio.gather(copy(reader, host[1]), copy(host[0], writer))

    await asyncio.start_server(relay, sock=listener)
    ended = asyncio.Event()
    asyncio.get_running_loop().add_reader(supervisor, ended.set)
    await ended.wait()


def main(port, supervisor, *addresses):
    listener = socket.create_server(("127.0.0.1", int(port)))
    process = os.pidfd_open(int(supervisor))
    # What is listened on stays where it was made; connections are made in the lab's hub.
    if ctypes.CDLL(None, use_errno=True).setns(process, CLONE_NEWNET) < 0:
        sys.exit(f"web_door: the lab's network: {os.strerror(ctypes.get_errno())}")
    print("open", flush=True)
    asyncio.run(serve(listener, list(addresses), process))


if __name__ == "__main__":
    main(*sys.argv[1:])
