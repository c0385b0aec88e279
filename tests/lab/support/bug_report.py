"""Reads the archive of `clusterctl report`."""

import io
import tarfile


def unpack(archive):
    """Returns the text of each file, by its path below the archive's directory."""
    with tarfile.open(fileobj=io.BytesIO(archive), mode="r:gz") as tar:
        return {file.name.removeprefix("gantry-report/"): tar.extractfile(file).read().decode() for file in tar}


def collect(lab, host, *options):
    return unpack(lab.exec(host, ["clusterctl", "report", "-", *options], text=False, timeout=360).stdout)


def hosts_in(report):
    return sorted({path.split("/")[1] for path in report if path.startswith("hosts/")})


def missing_in(report):
    return {line.split(": ")[0] for line in report["missing.txt"].splitlines()}
