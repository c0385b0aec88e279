"""Labels and placement rules."""

from lab.soak.subject import Subject


class Policies(Subject):
    pass
