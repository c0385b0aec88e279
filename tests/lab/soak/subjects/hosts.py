"""Modes and roles of hosts, links, keys and settings."""

from lab.soak.subject import Subject


class Hosts(Subject):
    pass
