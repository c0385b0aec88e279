"""Repositories, backups, plans and restores."""

from lab.soak.subject import Subject


class Backups(Subject):
    pass
