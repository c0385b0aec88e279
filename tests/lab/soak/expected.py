"""The values that a part of the cluster's configuration can have, after the changes that were requested."""

import contextlib
import threading
from collections import defaultdict

from lab.soak.world import gantry


class Expected:
    """Maps keys to their possible values, which are hashable. `absent` is that of a key that does not exist.

    A change whose outcome is unknown may still take effect at any time, until settle().
    """

    def __init__(self, absent=None):
        self._absent = absent
        self._values, self._recent = defaultdict(lambda: {absent}), defaultdict(set)
        self._pending, self._locks = defaultdict(list), defaultdict(threading.Lock)

    def keys(self):
        return sorted({*self._values, *self._pending})

    def existing(self):
        return [key for key in self.keys() if self.possible(key) != {self._absent}]

    def possible(self, key):
        pending = list(self._pending[key])
        values = set(self._values[key])
        for _ in pending:  # in any order
            values |= {change(value) for change in pending for value in values}
        return values

    def certain(self, key):
        """Returns the only possible value, as after settle()."""
        (value,) = self.possible(key)
        return value

    def recent(self, key):
        """Returns the values that it may have had since forget_recent()."""
        return self.possible(key) | self._recent[key]

    def forget_recent(self):
        self._recent.clear()

    def assume(self, key, values):
        self._recent[key] |= self.possible(key)
        self._values[key] = set(values)

    @contextlib.contextmanager
    def changing(self, key, change):
        """The block requests that the value becomes change(value). Changes of one key wait for each other."""
        with self._locks[key]:
            before = self.possible(key)
            self._pending[key].append(change)
            try:
                yield
            except gantry.Error as error:
                if not isinstance(error, gantry.OutcomeUnknown):
                    self._pending[key].pop()
                raise
            self.assume(key, map(change, before))
            self._pending[key].pop()

    def setting(self, key, value):
        return self.changing(key, lambda _: value)

    def _matching(self, key, actual, relevant):
        return [value for value in self.possible(key) if relevant(value) == relevant(actual.get(key, self._absent))]

    def differences(self, actual, relevant=lambda value: value, keys=None):
        """actual: what the cluster has, by key. relevant(value): the part that is compared. keys: default: all."""
        return [
            f"{key} has {actual.get(key)} instead of {' or '.join(map(str, self.possible(key)))}"
            for key in ({*actual, *self.keys()} if keys is None else keys)
            if not self._matching(key, actual, relevant)
        ]

    def settle(self, actual, keys=None):
        """Continues from what the cluster has, after a comparison while no request was on its way."""
        for key in {*actual, *self.keys()} if keys is None else keys:
            self.assume(key, [actual.get(key, self._absent)])
            self._pending[key].clear()
