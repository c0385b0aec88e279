"""The Python package of this tree."""

import sys

from labkit.layout import TREE

sys.path.insert(0, str(TREE / "api/python"))
import gantry  # noqa: E402

__all__ = ["gantry"]
