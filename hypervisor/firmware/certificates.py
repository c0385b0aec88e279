#!/usr/bin/python3
"""Makes the table of Microsoft's certificates of 2023, after it has checked their fingerprints.

    hypervisor/firmware/certificates.py TABLE FILE...

The fingerprints (SHA-1) are those that Microsoft publishes in FirmwareDefaults.toml of its repository
github.com/microsoft/secureboot_objects.
"""

import base64
import hashlib
import sys
from pathlib import Path

# File -> the variable that gets the certificate, and its fingerprint.
KNOWN = {
    "kek-2k-ca-2023": ("KEK", "459ab6fb5e284d272d5e3e6abc8ed663829d632b"),
    "windows-uefi-ca-2023": ("db", "45a0fa32604773c82433c3b7d59e7466b3ac0c67"),
    "uefi-ca-2023": ("db", "b5eeb4a6706048073f0ed296e7f580a790b59eaa"),
    "option-rom-uefi-ca-2023": ("db", "3fb39e2b8bd183bf9e4594e72183ca60afcd4277"),
}


def main():
    table, *files = (Path(name) for name in sys.argv[1:])
    lines = ['#include "hypervisor/firmware/uefi_keys.h"', "", "const struct uefi_certificate uefi_certificates[] = {"]
    for path in files:
        variable, fingerprint = KNOWN[path.stem]
        der = base64.b64decode(path.read_text(encoding="ascii").split("-----")[2])
        if hashlib.sha1(der).hexdigest() != fingerprint:
            sys.exit(f"{path}: is not the certificate with the fingerprint {fingerprint}")
        text = "".join(f"\\x{byte:02x}" for byte in der)
        lines.append(f'\t{{"{variable}", "{text}", {len(der)}}},')
    table.write_text("\n".join([*lines, "\t{0},", "};", ""]), encoding="ascii")


main()
