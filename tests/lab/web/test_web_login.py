"""Tests who gets in: one-time codes by oathtool, Chromium's virtual security key, and a real OpenID provider."""

import json
import os
import socket
import ssl
import subprocess
import urllib.error
import urllib.request
from urllib.parse import parse_qs, urlsplit

import pytest
from selenium.webdriver.common.virtual_authenticator import VirtualAuthenticatorOptions

from lab.support import bug_report
from labkit import Lab, openid
from labkit.cluster import Cluster, wait_until
from labkit.layout import host_address

PASSWORD = "not-a-secret"
CONSOLE = f"https://{host_address('hostA')}:8443/"
# What the page of a thief would run.
SIGN = """
const [{ challenge, factors: [key] }, done] = arguments;
const hex = (data) => [...new Uint8Array(data)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const id = Uint8Array.from(key.key_id.match(/../g), (pair) => parseInt(pair, 16));
const allowCredentials = [{ type: "public-key", id }];
navigator.credentials
  .get({ publicKey: { challenge: new TextEncoder().encode(challenge), rpId: key.rp_id, allowCredentials } })
  .then(({ response }) => done({ id: key.key_id, client_data: hex(response.clientDataJSON),
    authenticator_data: hex(response.authenticatorData), signature: hex(response.signature) }), done);
"""


@pytest.fixture(scope="module")
def cluster():
    with Lab(f"test-web-login-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


@pytest.fixture(scope="module")
def provider(cluster, page):
    """Members of ops are operators. `page` keeps this process in the network of hostA."""
    with openid.provider_in(cluster.lab, [CONSOLE]) as provider:
        cluster.put_file("hostA", "/run/ca.crt", provider.ca.read_text())
        cluster.put_file("hostA", "/run/secret", openid.CLIENT_SECRET)
        set_provider(cluster)
        cluster.ctl("grant", "--group", "ops", "operator")
        yield provider


def set_provider(cluster, *more, issuer=openid.ISSUER, ca="/run/ca.crt"):
    cluster.ctl("oidc", "set", issuer, "--client-id", openid.CLIENT, "--secret-file", "/run/secret", "--ca-file", ca,
                "--label", "Glewlwyd", *more, host="hostA")


def api_request(method, path, body=None, token="", host="hostA"):
    """Returns the status, the answer, and the token of a new session."""
    https = urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
    request = urllib.request.Request(f"https://{host_address(host)}:8443/api/v1/{path}",
                                     body and json.dumps(body).encode(), {"Authorization": f"Bearer {token}"},
                                     method=method)
    try:
        reply = urllib.request.build_opener(https, urllib.request.ProxyHandler({})).open(request, timeout=60)
    except urllib.error.HTTPError as error:
        reply = error
    return reply.status, json.load(reply), reply.headers.get("Set-Cookie", "=").split(";")[0].split("=")[1]


def refusal(body, host="hostA"):
    status, reply, token = api_request("POST", "login", body, host=host)
    assert status >= 400 and not token, reply
    return reply["detail"]


def add_user(cluster, name):
    cluster.ctl("user", "create", name, "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", name, "viewer", host="hostB")
    return {"user": name, "password": PASSWORD}


def code_of(secret, when="now"):
    return subprocess.check_output(["oathtool", "--totp", "--base32", "--now", when, secret], text=True).strip()


def type_password(page, user, address):
    page.driver.get(address)
    page.driver.delete_all_cookies()
    page.driver.refresh()
    page.fill(user=user, password=PASSWORD)
    page.click("button", "Log in")


def test_totp_code_cannot_be_replayed_on_any_host(cluster, page):
    carl = add_user(cluster, "carl")
    before = api_request("POST", "login", carl)[2]
    adding = cluster.lab.spawn("hostA", ["clusterctl", "mfa", "create", "carl", "phone"], text=True,
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    secret = adding.stderr.readline().split()[-1]
    assert "has the second factor phone" in adding.communicate(code_of(secret) + "\n", 60)[0]
    assert api_request("GET", "hosts", token=before)[0] == 401, "the session of the password alone has ended"
    assert "a second factor is needed" in refusal(carl)
    code = code_of(secret, "30 seconds")
    status, _, token = api_request("POST", "login", {**carl, "code": code})
    assert status == 200 and len(api_request("GET", "hosts", token=token)[1]) == 2
    cluster.ctl("grant", "carl", "viewer", host="hostB")  # now hostB knows the login
    assert "used already" in refusal({**carl, "code": code}, "hostB")
    shown = json.dumps(api_request("GET", "me/factors", token=token)[1]) + cluster.ctl("mfa", "list", "carl").stdout
    assert shown.count("phone") == 2 and secret not in shown + cluster.ctl("events").stdout
    assert api_request("DELETE", "users/boss/factors", token=token)[0] == 403
    cluster.ctl("mfa", "delete", "carl", "--all", host="hostA")
    assert api_request("GET", "hosts", token=token)[0] == 401
    assert api_request("POST", "login", carl)[0] == 200


def test_required_second_factor_is_enrolled_before_anything_else(cluster, page):
    rita = add_user(cluster, "rita")
    before = api_request("POST", "login", rita)[2]
    cluster.ctl("cluster", "set", "require-mfa=local", host="hostA")
    try:
        assert api_request("GET", "hosts", token=before)[0] == 401
        _, reply, token = api_request("POST", "login", rita)
        assert reply["must_enroll"] and api_request("GET", "hosts", token=token)[0] == 403
        assert api_request("POST", "logout", token=token)[0] == 200
        type_password(page, "rita", CONSOLE)
        page.find("main", "requires a second factor")
        page.click("button", "Add authenticator app")
        secret = page.find("[data-secret]").text
        page.fill(code=code_of(secret))
        page.click("dialog button[type=submit]")
        page.find("nav a", "Domains")
    finally:
        cluster.ctl("cluster", "set", "require-mfa=off", host="hostA")


def test_console_rotates_keys_and_downloads_cluster_backup(cluster, page, tmp_path):
    (tmp_path / "nas").mkdir()
    cluster.ctl("repo", "create", "nas", f"dir:{tmp_path}/nas", "--key-file", tmp_path / "key")
    type_password(page, "boss", CONSOLE + "#/backups")
    page.click("[data-repository=nas] button", "Rotate key")
    page.click("[name=kept]")
    page.click("dialog button[type=submit]")
    wait_until("the repository has a new key", lambda: (tmp_path / "nas/retired").exists(), 30)
    page.go("#/certificates")
    page.submit_dialog("button", "Rotate corosync's key")
    page.find("main", "Corosync's key was replaced", timeout=60)
    page.go("#/settings")
    page.driver.execute_cdp_cmd("Page.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.submit_dialog("button", "Back up the cluster", passphrase=PASSWORD, again=PASSWORD)
    file = tmp_path / "cluster.backup"
    wait_until("the download", lambda: file.exists() and file.read_bytes().startswith(b"gantry cluster backup"), 30)


def test_console_downloads_bug_report(cluster, page, tmp_path):
    type_password(page, "boss", CONSOLE + "#/settings")
    page.driver.execute_cdp_cmd("Page.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.submit_dialog("button", "Bug report")
    file = tmp_path / "gantry-report.tar.gz"
    wait_until("the download", lambda: file.exists() and file.stat().st_size, 60)
    assert bug_report.hosts_in(bug_report.unpack(file.read_bytes())) == cluster.hosts


def test_user_enrolls_uses_and_deletes_totp_app(cluster, page):
    add_user(cluster, "dora")
    type_password(page, "dora", CONSOLE + "#/account")
    page.click("a", "Second factors")
    page.click("button", "Add authenticator app")
    secret = page.find("[data-secret]").text
    page.fill(code="12345")
    page.click("dialog button[type=submit]")
    page.find("dialog .refused", "the code is wrong")
    page.fill(code=code_of(secret))
    page.click("dialog button[type=submit]")
    page.find("[data-factor=phone]", "authenticator app")
    type_password(page, "dora", CONSOLE + "#/security")
    page.fill(code=code_of(secret, "1 hour"))
    page.click("button", "Log in")
    page.find(".refused", "the code is wrong")
    page.fill(code=code_of(secret, "30 seconds"))
    page.click("button", "Log in")
    page.submit_dialog("[data-factor=phone] button", "Delete")
    page.find(".panel", "Your password is enough")


def test_webauthn_key_works_only_on_cluster_origins(cluster, page):
    erik = add_user(cluster, "erik")
    page.driver.add_virtual_authenticator(VirtualAuthenticatorOptions())
    type_password(page, "erik", "https://hosta.lab.test:8443/#/security")
    page.submit_dialog("button", "Add security key", name="yubi")
    page.find("[data-factor=yubi]", "https://*.lab.test:8443")
    type_password(page, "erik", "https://hostb.lab.test:8443/")
    page.click("button", "Use security key")
    page.find(".user", "erik")

    def signed_at(name):
        page.driver.get(f"https://{name}.lab.test:8443/")
        return {**erik, "key": page.driver.execute_async_script(SIGN, api_request("POST", "login", erik)[1])}

    login = signed_at("hosta")
    assert api_request("POST", "login", login)[0] == 200
    assert "used already" in refusal(login)
    # Browsers let every page in the DNS domain ask for the key, so the cluster has to refuse it.
    assert "another origin" in refusal(signed_at("wiki"))
    type_password(page, "erik", CONSOLE)
    page.find("p", "does not work at this address")
    page.driver.remove_virtual_authenticator()
    type_password(page, "boss", CONSOLE + "#/users")
    page.find("[data-user=erik]", "password, 1 second factor")
    page.submit_dialog("[data-user=erik] button", "Delete factors")
    assert api_request("POST", "login", erik)[0] == 200


def at_provider(provider, user, change=lambda url: url):
    """Logs in at the provider; returns the request that completes the login."""
    offer = api_request("POST", "login", {"oidc": {"redirect_uri": CONSOLE}})[1]
    query = parse_qs(urlsplit(provider.log_in(user, change(offer["url"]))).query)
    assert query["state"] == [offer["state"]]
    return {"oidc": {"redirect_uri": CONSOLE, "ticket": offer["ticket"], "code": query["code"][0]}}


def test_oidc_user_logs_in_with_browser(cluster, page, provider):
    assert "has 1 signing key" in cluster.ctl("oidc", "test").stdout
    assert openid.CLIENT_SECRET not in cluster.ctl("oidc", "show").stdout
    provider.set_user("olga", ["staff", "ops"])
    page.go("#/security")
    page.driver.delete_all_cookies()
    page.driver.refresh()
    page.click("button", "Continue with Glewlwyd")
    wait_until("the provider wants a login", lambda: "login.html" in page.driver.current_url, 30)
    back = provider.log_in("olga", parse_qs(urlsplit(page.driver.current_url).query)["callback_url"][0])
    page.driver.get(back)
    page.find(".user", "oidc:olga")
    page.find(".panel", "You log in at the OpenID provider")
    assert "operator (group ops)" in cluster.ctl("user", "list").stdout
    page.click("button", "Log out")
    page.find("[name=user]")
    page.driver.get(back)
    page.find(".refused", "did not begin in this tab")

    type_password(page, "boss", CONSOLE + "#/users")
    row = page.find("[data-user='oidc:olga']", "operator (group ops)").text
    assert "OpenID" in row and "Password" not in row and "Revoke" not in row
    page.click("button", "New token")
    assert "olga" not in page.find("dialog [name=user]", "boss").text


def test_oidc_login_requires_group_with_role(cluster, provider):
    provider.set_user("nils", [])  # without groups in the ID token, the cluster also asks for the UserInfo
    assert "no group that has a role" in refusal(at_provider(provider, "nils"))
    assert "nils" not in cluster.ctl("user", "list").stdout
    provider.set_user("nils", ["ops"], new=False)
    token = api_request("POST", "login", at_provider(provider, "nils"), host="hostB")[2]
    assert len(api_request("GET", "hosts", token=token, host="hostB")[1]) == 2
    assert api_request("GET", "oidc", token=token, host="hostB")[0] == 403
    provider.set_user("mallory", ["ops"], nick="nils")
    assert "another identity" in refusal(at_provider(provider, "mallory"))
    provider.set_user("nils", ["staff"], new=False)
    assert "no group that has a role" in refusal(at_provider(provider, "nils"))
    assert api_request("GET", "hosts", token=token)[0] == 401


def test_stolen_oidc_authorization_code_is_rejected(cluster, provider):
    provider.set_user("vera", ["ops"])
    login = at_provider(provider, "vera")
    assert "refuses the code" in refusal({"oidc": {**login["oidc"], "ticket": "0" * 64}}), "PKCE"
    login = at_provider(provider, "vera")
    assert api_request("POST", "login", login)[0] == 200
    assert "refuses the code" in refusal(login, "hostB")
    login = at_provider(provider, "vera", lambda url: url.replace("nonce=", "nonce=x"))
    assert "nonce of another login" in refusal(login)


def test_admin_configures_oidc_provider_via_api(provider):
    def as_boss(method, path, body=None):
        status, reply, _ = api_request(method, path, body, token)
        assert status == 200, reply
        return reply

    token = api_request("POST", "login", {"user": "boss", "password": PASSWORD})[2]
    as_boss("DELETE", "oidc")
    assert api_request("POST", "login", {"oidc": {}})[1]["label"] == ""
    client = {"client_id": openid.CLIENT, "client_secret": openid.CLIENT_SECRET}
    as_boss("PUT", "oidc", {"provider": {"issuer": openid.ISSUER, "ca": provider.ca.read_bytes().hex(), **client}})
    as_boss("POST", "oidc/grants", {"group": "guests", "grant": {"role": "viewer"}})
    tested = as_boss("POST", "oidc/test", {"test": True})
    assert tested["keys"] == 1 and openid.CLIENT_SECRET not in json.dumps(tested)
    provider.set_user("gus", ["guests"])
    assert api_request("POST", "login", at_provider(provider, "gus"))[1]["user"] == "oidc:gus"
    assert as_boss("GET", "users/oidc:gus/factors") == {"user": "oidc:gus", "factors": [], "oidc": True}


def test_only_configured_oidc_issuer_is_trusted(cluster, provider):
    set_provider(cluster, ca="/etc/gantry/pki/ca.crt")
    assert "certificate" in cluster.ctl("oidc", "test", host="hostA", check=False).stderr
    set_provider(cluster, issuer=openid.ISSUER + "/")
    assert f"calls itself '{openid.ISSUER}'" in refusal({"oidc": {"redirect_uri": CONSOLE}})
    set_provider(cluster)


def test_local_login_works_while_oidc_provider_hangs(cluster, provider):
    with socket.create_server((host_address("hostA"), 4594)) as silent:
        set_provider(cluster, issuer=f"https://{host_address('hostA')}:4594")
        waiting = cluster.start_ctl("oidc", "test", host="hostA")
        silent.settimeout(60)
        with silent.accept()[0]:
            assert api_request("POST", "login", {"user": "boss", "password": PASSWORD})[0] == 200
            assert waiting.poll() is None
        assert "local users can still log in" in waiting.communicate(timeout=60)[1]
    set_provider(cluster)
