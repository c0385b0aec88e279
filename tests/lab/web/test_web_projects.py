"""Projects in the console."""

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster
from steps import faults


@pytest.fixture(scope="module")
def cluster():
    with make_lab("web-projects", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


def test_ui_sets_up_project_whose_user_works_within_its_quota(cluster, page):
    cluster.ctl("revoke", "anna", "viewer")
    cluster.ctl("vol", "create", "vms/private", "1M")
    page.log_in("boss")
    page.click(".pages a", "Users")
    assert not page.find_visible(".pages a", "Projects")
    page.click("main a", "Projects")
    page.submit_dialog("button", "New project", name="shop", pools="vms", storage="1")
    page.submit_dialog("[data-project=shop] button", "Edit", storage="2")
    page.click(".pages a", "Users")
    role = {"role": "admin", "scope": "project", "object": "shop"}
    page.submit_dialog("[data-user=anna] button", "Grant", **role)
    page.submit_dialog("[aria-label=Groups] button", "Grant", group="pam:devs", **role)
    page.find("[data-group]", "admin on project shop")
    page.submit_dialog("[data-group] button", "Revoke")
    page.click(".pages a", "Storage")
    page.fill(**{"target-project": "shop"})
    page.submit_dialog("button", "New volume", name="gift", size="1")

    page.log_in("anna")
    page.click(".pages a", "Storage")
    assert "private" not in page.find("main", "gift").text
    with pytest.raises(AssertionError, match="quota for storage"):
        page.submit_dialog("button", "New volume", name="large", size="2")
    page.click("dialog [aria-label=Close]")
    page.click(".pages a", "Projects")
    assert page.find("[data-resource=storage]").text.replace(".0", "").split() == ["Storage", "1", "GiB", "2", "GiB"]
    assert not page.find_visible("main button")
    assert faults(page) == []
