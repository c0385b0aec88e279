"""Runs the suites of suites.toml for tools/test, and sums up their JUnit reports.

A suite is a sequence of stages, each one process: a build, `meson test`, pytest. Stages never overlap, so no compiler
or simulator runs beside a lab. A stage that fails is not repeated, and ends its suite only if the others depend on it.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path
from xml.etree import ElementTree

from labkit import qemu_release

TREE = Path(__file__).resolve().parents[1]
LAB = Path("tests/lab")
RESULTS = Path("build/test-results")
FULL_RESULTS = RESULTS / "full"  # apart, so that a run of a few tests never passes for its suite when `full` resumes
CPUS = len(os.sched_getaffinity(0))
EXCLUSIVE = ("vm", "kvm", "web", "packages")  # directories with virtual hosts or a browser need the whole machine
LABS_MAX = 4  # each needs up to 2 GiB
STAGE_TIMEOUT_S = 3600  # ends a stage that hangs
STOP_TIMEOUT_S = 30
INTERRUPTED = "interrupted"


@dataclass
class Stage:
    name: str
    argv: list
    report: Path | None = None  # the JUnit XML that it writes; without one it counts as a single test
    prerequisite: bool = False  # it is no test, and the later stages need it
    has_timeout: bool = True


@dataclass
class Suite:
    """A table of suites.toml, which explains the fields."""

    name: str
    about: str = ""
    setup: list = field(default_factory=list)
    prepare: list = field(default_factory=list)
    meson: dict = field(default_factory=dict)
    commands: dict = field(default_factory=dict)
    module: str = ""
    lab: list = field(default_factory=list)
    remote: list = field(default_factory=list)
    realtime: bool = False
    ci: list = field(default_factory=list)
    ci_setup: list | None = None
    qemu: str | None = None  # from --qemu, not from the table
    options: list = field(default_factory=list)  # for `module`, from the command line


def load():
    """Returns the suites by name."""
    tables = tomllib.loads((TREE / "tests/suites.toml").read_text())
    return {name: Suite(name, **table) for name, table in tables.items()}


def node_id(entry):
    """Turns "vm/vm_san::test_x" into "tests/lab/vm/test_vm_san.py::test_x"."""
    file, separator, test = entry.partition("::")
    return f"{LAB / Path(file).with_name(f'test_{Path(file).name}.py')}{separator}{test}"


def kind_of(entry):
    """Returns the directory of a test that needs the whole machine, and "lab" for all others."""
    directory = entry.partition("/")[0]
    return directory if directory in EXCLUSIVE else "lab"


def ci_selection(suites):
    """Returns the suites' `ci` entries as one suite for each kind of lab, so that they share set-up and labs."""
    merged = {}
    for suite in (suite for suite in suites.values() if suite.ci):
        name = f"ci-{kind_of(suite.ci[0])}"
        into = merged.setdefault(name, Suite(name))
        into.setup += suite.setup if suite.ci_setup is None else suite.ci_setup
        into.prepare += suite.prepare
        into.commands |= suite.commands
        into.lab += suite.ci
    return list(merged.values())


def shell(command):
    return ["bash", "-euo", "pipefail", "-c", command]


def lab_stage(suite, arguments):
    report = RESULTS / f"{suite.name}.pytest.xml"
    argv = [sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-v", "--instafail"]
    argv += [f"--junitxml={report}"]
    if len(suite.lab) > 1 and all(kind_of(entry) == "lab" for entry in suite.lab):  # one lab for each CPU
        argv += [f"-n{min(CPUS, LABS_MAX)}", "--dist=loadfile", "--max-worker-restart=0"]
    return Stage("lab", [*argv, *map(node_id, suite.lab), *arguments], report)


def stages_of(suite, pytest_arguments):
    groups = ["test", *suite.setup, *(["qemu"] if suite.qemu else [])]
    yield Stage("setup", ["tools/setup", *groups], prerequisite=True)
    builds = ["tools/build programs lab-tools"] if suite.lab or suite.module else []
    yield Stage("build", shell("\n".join(builds + suite.prepare)), prerequisite=True)
    for name, (build, *subjects) in suite.meson.items():
        # Unit tests spend half of their time waiting.
        argv = ["meson", "test", "-C", build, "--no-rebuild", "--print-errorlogs", "--timeout-multiplier=3"]
        argv += [f"--num-processes={2 * CPUS}", *(f"--suite={subject}" for subject in subjects)]
        yield Stage(name, argv, Path(build, "meson-logs/testlog.junit.xml"))
    for name, command in suite.commands.items():
        yield Stage(name, shell(f"set -x; {command}"))
    if suite.module:
        argv = ["env", "PYTHONPATH=tests", sys.executable, "-B", "-m", suite.module, *suite.options]
        yield Stage(suite.module, argv, has_timeout=not suite.options)
    if suite.lab:
        yield lab_stage(suite, pytest_arguments)
    if suite.remote:
        yield replace(lab_stage(replace(suite, lab=suite.remote), ["--remote"]), name="remote")


def execute(argv, timeout_s):
    """Runs a command in a process group of its own, of which nothing is left. Returns why it failed, or None."""
    process = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", *argv], stdin=subprocess.DEVNULL, process_group=0)
    try:
        return f"exit status {process.returncode}" if process.wait(timeout_s) else None
    except subprocess.TimeoutExpired:
        return f"timeout after {timeout_s} s"
    except KeyboardInterrupt:
        return INTERRUPTED
    finally:
        for signum in (signal.SIGINT, signal.SIGKILL):  # after SIGINT pytest still reports where it was
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, signum)
                process.wait(STOP_TIMEOUT_S)


def outcome(case):
    tags = {child.tag for child in case}
    return "failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"


def count(report):
    return Counter(map(outcome, report.iter("testcase")))


def was_interrupted(report):
    return report.find(f".//failure[@message='{INTERRUPTED}']") is not None


def mark_timeouts(result, log):
    """Meson's JUnit report shows a test that it has killed as passed. Its JSON log has the truth."""
    runs = map(json.loads, log.read_text().splitlines())
    killed = {run["name"] for run in runs if run["result"] == "TIMEOUT"}
    for case in result:
        if case.get("name") in killed and outcome(case) == "passed":
            ElementTree.SubElement(case, "failure", message="timeout")


def run_stage(stage):
    """Returns its JUnit <testsuite>. That has a failed test whenever the process has failed, or has skipped a test,
    or has run none."""
    began, result = time.monotonic(), ElementTree.Element("testsuite", name=stage.name)
    if stage.report:
        stage.report.unlink(missing_ok=True)
    error = execute(stage.argv, STAGE_TIMEOUT_S if stage.has_timeout else None)
    seconds = f"{time.monotonic() - began:.1f}"
    if stage.report:
        with contextlib.suppress(OSError, ElementTree.ParseError):
            # pytest leaves the test that was interrupted without a name.
            result.extend(ElementTree.parse(stage.report).findall(".//testcase[@name]"))
            stage.report.unlink()
            mark_timeouts(result, stage.report.with_name("testlog.json"))
        error = error or (None if len(result) else "it has reported no test")
        error = error or ("it has skipped a test" if count(result)["skipped"] else None)
    if error == INTERRUPTED or (error and not count(result)["failed"]) or not (stage.report or stage.prerequisite):
        case = ElementTree.SubElement(result, "testcase", classname="stage", name=stage.name, time=seconds)
        if error:
            ElementTree.SubElement(case, "failure", message=error)
    counts = count(result)
    result.attrib |= {"time": seconds, "tests": str(len(result))}
    result.attrib |= {"failures": str(counts["failed"]), "skipped": str(counts["skipped"])}
    return result


def run_suite(suite, pytest_arguments, path):
    """Returns its JUnit <testsuites>, and writes that to path."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    report = ElementTree.Element("testsuites", name=suite.name)
    for stage in stages_of(suite, pytest_arguments):
        print(f"== {suite.name}: {stage.name}", flush=True)
        if suite.qemu and not stage.prerequisite:
            stage.argv = qemu_release.argv(suite.qemu, *stage.argv)
        report.append(run_stage(stage))
        if was_interrupted(report) or (stage.prerequisite and count(report)["failed"]):
            break
    ElementTree.ElementTree(report).write(path, encoding="utf-8", xml_declaration=True)
    if count(report)["failed"] and path.parent != FULL_RESULTS:  # an earlier success no longer counts
        (FULL_RESULTS / path.name).unlink(missing_ok=True)
    return report


def passed_earlier(path):
    """Returns the report in this file if it has no failure, else None."""
    try:
        report = ElementTree.parse(path).getroot()
    except (OSError, ElementTree.ParseError):
        return None
    report.set("timestamp", time.strftime("%Y-%m-%d %H:%M", time.localtime(path.stat().st_mtime)))
    return None if count(report)["failed"] else report


def unit_test_errors(case):
    """Returns the first lines in which cmocka or a sanitizer says what is wrong. CI may show only the summary."""
    marks = ("ERROR", "[   LINE   ]", "[  FAILED  ] test_", "runtime error:")
    lines = (case.findtext("system-err", "") + case.findtext("system-out", "")).splitlines()
    return [line[:200] for line in lines if any(mark in line for mark in marks)][:6]


def summarize(reports):
    """Prints a row for each suite, the tests that have not passed, and the totals. Returns the exit status."""
    print(f"\n{'SUITE':14}{'TESTS':>6}{'MINUTES':>9}  RESULT")
    for report in reports:
        counts, minutes = count(report), sum(float(stage.get("time")) for stage in report) / 60
        result = f"{counts['failed']} FAILED" if counts["failed"] else "passed"
        earlier = f" in an earlier run ({report.get('timestamp')})" if report.get("timestamp") else ""
        print(f"{report.get('name'):14}{counts.total():6}{minutes:9.1f}  {result}{earlier}")
    for report in reports:
        for case in (case for case in report.iter("testcase") if outcome(case) != "passed"):
            reason = "".join(child.get("message", "") for child in case).partition("\n")[0][:200]
            print(f"{outcome(case).upper()} {report.get('name')}: {case.get('classname')}::{case.get('name')} {reason}")
            for line in unit_test_errors(case):
                print(f"    {line}")
    total = sum(map(count, reports), Counter())
    print(f"{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped")
    return 1 if total["failed"] else 0


def choose(suites, args, pytest_arguments):
    if args in (["full"], ["full", "--resume"]) and not pytest_arguments:
        return list(suites.values())
    if args == ["ci"] and not pytest_arguments:
        return [suites["base"], suites["lint"], suites["sanitizers"], *ci_selection(suites)]
    if len(args) > 1 and args[1].startswith("-") and args[0] in suites and suites[args[0]].module:
        return [replace(suites[args[0]], options=args[1:] + pytest_arguments)]
    known = suites | {suite.name: suite for suite in ci_selection(suites)}
    for arg in args:
        if arg in ("full", "ci") or arg.startswith("-"):
            sys.exit(f"tools/test: '{arg}' cannot be used in this way: see 'tools/test --help'")
        if arg not in known:
            sys.exit(f"tools/test: '{arg}' is not a suite: see 'tools/test --list' and 'tools/test --help'")
        if pytest_arguments and not known[arg].lab:
            sys.exit(f"tools/test: the suite {arg} has no lab tests, so it takes no arguments of pytest")
    chosen = [known[arg] for arg in dict.fromkeys(args or ["base"])]
    return [replace(suite, meson={}, commands={}, remote=[]) for suite in chosen] if pytest_arguments else chosen


def main(arguments):
    split = arguments.index("--") if "--" in arguments else len(arguments)
    args, pytest_arguments = arguments[:split], arguments[split + 1 :]
    suites = load()
    if args == ["--list"]:
        print("\n".join(f"{suite.name:14}{suite.about}" for suite in suites.values()))
        return 0
    qemu = None
    if args[:1] == ["--qemu"]:
        qemu, args = "".join(args[1:2]), args[2:]
        if qemu not in qemu_release.RELEASES:
            sys.exit(f"tools/test: --qemu takes {' or '.join(qemu_release.RELEASES)}: see 'tools/test --help'")
    chosen = [replace(suite, qemu=qemu) for suite in choose(suites, args, pytest_arguments)]
    os.chdir(TREE)
    os.environ.setdefault("SEED", str(int(time.time()) % 1000000 * 1000))
    os.environ.update(ASAN_OPTIONS="detect_leaks=1", UBSAN_OPTIONS="halt_on_error=1:print_stacktrace=1")
    directory = FULL_RESULTS if "full" in args else RESULTS
    if args == ["full"]:
        shutil.rmtree(directory, ignore_errors=True)
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, signal.default_int_handler)
    reports = []
    for suite in chosen:
        path = directory / (f"{suite.name}.qemu-{qemu}.xml" if qemu else f"{suite.name}.xml")
        earlier = passed_earlier(path) if "--resume" in args else None
        reports.append(run_suite(suite, pytest_arguments, path) if earlier is None else earlier)
        if was_interrupted(reports[-1]):
            break
    return summarize(reports)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
