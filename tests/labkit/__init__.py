"""The lab: a cluster of hosts on one machine, with power, cables and a shared store to break.

Each name is fetched when it is first used: a host that is a virtual machine starts some of these files, and reads
every other module slowly.
"""

import importlib

MODULES = {"Lab": "lab", "LabError": "layout", "Observer": "observer", "VmLab": "vm_lab"}

__all__ = list(MODULES)


def __getattr__(name):
    if name not in MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module(f".{MODULES[name]}", __name__), name)
