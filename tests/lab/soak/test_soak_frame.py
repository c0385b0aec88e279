"""Tests the soak test: it leaves out no operation, and its scripts and mutants stay usable."""

import re
from collections import Counter
from pathlib import Path

from lab.api.test_api import Api
from lab.soak import mutation
from lab.soak.runner import actions_of
from lab.soak.script import REPAIR, Step, format_rounds, parse_rounds
from lab.soak.shrink import shrink, steps_of
from lab.soak.subjects import SUBJECTS
from lab.soak.subjects.guests import events_of_domain, has_restore_after_drain_failed
from lab.soak.subjects.replicas import is_loss_unnoticed, replace_image
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import TREE

ACTIONS = [item for subject in SUBJECTS for item in actions_of(subject).items()]


def changing_routes():
    """Returns the requests in the OpenAPI document of a running host, except GET."""
    with make_lab("soak-routes", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.init()
        api = Api(cluster, "hostA", cluster.admin_token())
        wait_until("gantry-httpd listens", lambda: api.send("GET", "/api/v1/setup").returncode == 0, 30)
        paths = api.get("openapi.json")["paths"]
    return {
        f"{method.upper()} {re.sub(r'{[^}]*}', '{}', path).removeprefix('/api/v1').lstrip('/')}"
        for path, methods in paths.items()
        for method in methods.keys() & {"post", "put", "patch", "delete"}
    }


def test_each_operation_of_the_api_is_drawn_or_excused():
    drawn = {route for _, action in ACTIONS if action.weight for route in action.routes}
    excused = {route for subject in SUBJECTS for route, reason in subject.excused.items() if reason}
    assert drawn | excused == changing_routes(), "see docs/internals/soak.md#adding-an-operation"
    assert not drawn & excused


def test_actions_have_unique_names():
    assert [name for name, count in Counter(name for name, _ in ACTIONS).items() if count > 1] == []


def test_scripts_name_existing_actions_and_arguments():
    arguments = {name: action.arguments for name, action in ACTIONS} | {REPAIR: {}}
    for path in Path(__file__).parent.rglob("*.soak"):
        for step in steps_of(parse_rounds(path.read_text())):
            assert step.name in arguments and step.arguments.keys() <= arguments[step.name].keys(), f"{path}: {step}"


def test_each_mutant_applies_and_has_a_script():
    for name, path in mutation.MUTANTS.items():
        mutation.apply_patch(name, TREE, "--dry-run")
        assert mutation.expected_checks(name) and path.with_suffix(".soak").exists()


def test_script_keeps_rounds_delays_and_types_of_values():
    values = {"number": 1, "digits": "1", "flag": True, "empty": "", "text": "a b # c & d=e"}
    rounds = [[Step("first", values, outcome="refused: it's busy"), Step("second", delay_s=0.5)], [Step(REPAIR)]]
    assert parse_rounds(format_rounds(rounds)) == rounds


def test_shrinking_keeps_only_the_steps_that_cause_the_failure():
    rounds = [[Step(f"step{n}", {"domain": f"d{n % 5}"}), Step("noise")] for n in range(40)]
    rounds.insert(20, [Step(REPAIR)])
    causes = [rounds[3][0], rounds[30][0]]
    short = shrink(rounds, "d3 is lost", lambda rest: all(step in steps_of(rest) for step in causes), lambda: True)
    assert short == [[step] for step in causes]


def test_domain_may_stay_saved_only_after_a_drain_and_a_failed_restore():
    failed, by_drain = {"kind": "domain-failed", "by": None}, {"kind": "save-started", "by": None}
    assert has_restore_after_drain_failed([failed, by_drain])
    assert not has_restore_after_drain_failed([by_drain, failed, by_drain])
    assert not has_restore_after_drain_failed([failed, by_drain | {"by": {"user": "anna"}}, by_drain])
    assert not has_restore_after_drain_failed([failed])


def test_events_of_a_domain_follow_its_renaming():
    renamed = {"subject": "domain d3", "kind": "domain-renamed", "text": "d2 was renamed to d3"}
    of_d2, of_d3 = ({"subject": f"domain {name}", "kind": "domain-failed"} for name in ("d2", "d3"))
    assert list(events_of_domain("d3", [of_d2, of_d3, renamed, of_d3, of_d2])) == [of_d3, renamed, of_d2]


def test_resynchronization_of_the_other_replica_does_not_hide_a_replaced_image(tmp_path):
    before = {"replica_state": "current", "fault": "", "replica_fault": "", "replica_since_ms": 1}
    resynchronized, image = before | {"replica_since_ms": 2}, tmp_path / "d3.raw"
    for by in ("zeros", "nothing"):
        image.write_bytes(b"data" * 1024)
        assert is_loss_unnoticed(before, before, image, [image])
        assert not is_loss_unnoticed(before, resynchronized, image, [image])
        replace_image(image, by)
        assert is_loss_unnoticed(before, resynchronized, image, [image])
        assert not is_loss_unnoticed(before, resynchronized | {"fault": "missing"}, image, [])
