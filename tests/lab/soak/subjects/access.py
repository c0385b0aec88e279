"""Users, grants and projects."""

from lab.soak.subject import Subject


class Access(Subject):
    pass
