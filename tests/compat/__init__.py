"""Checks that this tree is compatible with the frozen releases (docs/internals/releasing.md)."""
