"""Networks and the firewall, and faults of bridges."""

from lab.soak.subject import Subject


class Networks(Subject):
    pass
