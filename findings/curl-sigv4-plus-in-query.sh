#!/bin/bash
# curl 8.14.1 (Debian 13): with --aws-sigv4, "%2B" in a query is sent as it is, but signed as "%20".
#
# So S3 answers SignatureDoesNotMatch if a prefix, a marker or a version ID has a '+'. curl 7.88.1 (Debian 12) signs
# the query as it is sent. Gantry signs its requests itself (storage/backup/store_s3.c).
#
# Needs micromamba, which installs that curl from conda-forge, and python3.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create -q -y -p "$work/env" -c conda-forge curl=8.14.1
PATH=$work/env/bin:$PATH
curl --version | sed -n 1p
got=$(python3 - <<'END'
import socket, subprocess

with socket.create_server(("127.0.0.1", 0)) as server:
    url = f"http://127.0.0.1:{server.getsockname()[1]}/bucket?prefix=a%2Bb"
    argv = ["curl", "-sv", "--noproxy", "*", "--max-time", "1", "--aws-sigv4", "aws:amz:region:s3", "-u", "a:b", url]
    lines = subprocess.run(argv, stderr=subprocess.PIPE, text=True).stderr.splitlines()
print(*(line for line in lines if line.startswith(("prefix=", "> GET"))), sep="\n")
END
)
echo "$got"
diff <(echo "$got") - <<'END'
prefix=a%20b
> GET /bucket?prefix=a%2Bb HTTP/1.1
END
