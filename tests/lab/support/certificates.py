"""Makes a certificate for the console, and checks which one a host serves."""

import subprocess

from labkit.layout import host_address

PKI = "/etc/gantry/pki"


def curl(cluster, host, name, ca=f"{PKI}/ca.crt"):
    """Returns whether curl accepts the host's console by this name or address."""
    where = ["--connect-to", f"::{host_address(host)}:"]
    command = ["curl", "-fsS", "-o", "/dev/null", "--cacert", ca, *where, f"https://{name}:8443/api/v1/openapi.json"]
    return cluster.lab.exec("hostA", command, check=False).returncode == 0


def openssl(directory, arguments):
    subprocess.run(["openssl", *arguments.split()], cwd=directory, check=True, capture_output=True)


def make_console_certificate(cluster, directory):
    """Puts root.crt, chain.pem with an intermediate CA, and the keys into /run of hostA. Returns the server's key."""
    new = "req -x509 -nodes -days 90 -newkey"
    curve = "ec -pkeyopt ec_paramgen_curve:P-256"
    openssl(directory, f"{new} {curve} -subj /CN=root -keyout root.key -out root.crt")
    openssl(directory, f"{new} {curve} -subj /CN=sub -CA root.crt -CAkey root.key -keyout sub.key -out sub.crt")
    leaf = "-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:console.example.org"
    leaf += " -CA sub.crt -CAkey sub.key"
    openssl(directory, f"{new} rsa:2048 -subj /CN=console {leaf} -keyout key.pem -out own.crt")
    text = {file.name: file.read_text() for file in directory.iterdir()}
    text["chain.pem"] = text["own.crt"] + text["sub.crt"]
    text["wrong-chain.pem"] = text["own.crt"] + text["root.crt"]
    text["both.pem"] = text["key.pem"] + text["chain.pem"]
    for name, content in text.items():
        cluster.put_file("hostA", f"/run/{name}", content)
    return text["key.pem"]
