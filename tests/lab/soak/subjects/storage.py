"""Pools and volumes, and faults of disks."""

from lab.soak.subject import Subject


class Storage(Subject):
    pass
