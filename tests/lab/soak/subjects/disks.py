"""What guests write, and what each disk, snapshot and clone must contain."""

from lab.soak.subject import Subject


class Disks(Subject):
    pass
