"""The README and the list of features agree with the tests and with the other pages. No lab runs."""

import re

import pytest

from labkit.doc_commands import Command, parse
from labkit.layout import TREE

PAGES = ["README.md", "docs/admin/features.md", "docs/internals/claims.md"]
README, FEATURES, CLAIMS = ((TREE / page).read_text() for page in PAGES)


def test_each_main_use_and_feature_names_its_tests():
    uses, features = re.findall(r"^\*\*\[(.+?)\]", README, re.M), re.findall(r"^- \*\*(.+?)\*\*", FEATURES, re.M)
    assert uses and features
    assert [claim for claim in uses + features if f"\n| {claim} | `test_" not in CLAIMS] == []


def test_each_named_test_exists():
    known = {path.name for path in (TREE / "tests").rglob("test_*.*")}
    for path in (TREE / "tests/lab").rglob("test_*.py"):
        known |= set(re.findall(r"^def (test_\w+)", path.read_text(), re.M))
    assert set(re.findall(r"`(test_.+?)`", CLAIMS)) - known == set()


def test_readme_has_the_table_of_the_stability_page():
    rows = re.findall(r"^\| \*\*.*", (TREE / "docs/admin/stability.md").read_text(), re.M)
    assert rows and re.findall(r"^\| \*\*.*", README, re.M) == rows


@pytest.mark.parametrize("page", [*PAGES, "docs/admin/handbook.md"])
def test_links_lead_to_files_and_headings(page):
    for file, anchor in re.findall(r"\]\(([\w./-]+)#?([\w-]*)\)", (TREE / page).read_text()):
        target = (TREE / page).parent / file
        assert target.exists()
        headings = re.findall(r"^#+ (.*)", target.read_text().lower(), re.M) if anchor else [""]
        assert anchor in [re.sub(r"[^\w-]", "", heading.replace(" ", "-")) for heading in headings], file


def test_commands_are_extracted_from_blocks_prose_and_tables():
    page = "# A\n    hostB# a \\\n      b   remark\n\n```\n\n    key: 1\n```\n\n"
    page += "## B\nRun `clusterctl\nlist`, not `x`.\n\n"
    page += "| for | `clusterctl ...` |\n|---|---|\n| `y` | `top` |\n"
    inline = [Command("B", f"clusterctl {verb}", inline=True) for verb in ("list", "top")]
    assert list(parse(page)) == [Command("A", "a b", "hostB"), *inline]
    assert Command("", "192.0.2.1 192.0.2.10").substitute({"192.0.2.1": "a"}) == "a 192.0.2.10"
