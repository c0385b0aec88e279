"""Faults of hosts, cables, daemons and clocks."""

from lab.soak.subject import Subject


class Outages(Subject):
    pass
