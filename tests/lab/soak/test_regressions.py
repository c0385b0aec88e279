"""Replays the scripts with which the soak test has found faults."""

from pathlib import Path

import pytest

from lab.soak.script import parse_rounds
from lab.soak.session import new_runner

SCRIPTS = sorted(Path(__file__).with_name("regressions").glob("*.soak"))


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.stem)
def test_script_causes_no_violation(script, tmp_path):
    with new_runner(tmp_path) as runner:
        assert not runner.replay(parse_rounds(script.read_text())), "these steps were not possible"
