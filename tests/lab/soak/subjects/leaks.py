"""What remains after all is deleted."""

from lab.soak.subject import Subject


class Leaks(Subject):
    pass
