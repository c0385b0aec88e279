"""A real OpenID provider in the hub of a lab: Debian's Glewlwyd, which tools/setup unpacks.

Its own login page is not part of that package. log_in() does what the page does, through the provider's API.
"""

import contextlib
import json
import sqlite3
import ssl
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

from .cluster import wait_until
from .layout import HUB_ADDRESS, SYSROOT, LabError

MODULES = SYSROOT / "usr/lib/glewlwyd"
PORT = 4593
URL = f"https://{HUB_ADDRESS}:{PORT}"
ISSUER = f"{URL}/api/oidc"
CLIENT, CLIENT_SECRET = "gantry", "secret-of-the-client"
PASSWORD = "password"  # of the administrator in a new database, and of all other users

CONF = """\
port={port}
external_url="{url}"
login_url="login.html"
api_prefix="api"
log_mode="file"
log_level="DEBUG"
log_file="{directory}/log"
cookie_secure=1
admin_scope="g_admin"
profile_scope="g_profile"
user_module_path="{modules}/user"
client_module_path="{modules}/client"
user_auth_scheme_module_path="{modules}/scheme"
plugin_module_path="{modules}/plugin"
use_secure_connection=true
secure_connection_key_file="{directory}/tls.key"
secure_connection_pem_file="{directory}/tls.crt"
hash_algorithm="SHA512"
database={{ type="sqlite3" path="{directory}/db" }}
"""


class NoRedirects(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_):
        return None


def openssl(*arguments):
    return subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True, text=True).stdout


class Provider:
    """The calling process has to be in a network of the lab."""

    def __init__(self, lab, directory):
        self.lab, self.directory, self.process, self.admin = lab, directory, None, None
        self.ca = directory / "tls.crt"

    def browser(self, user):
        """Returns an opener with a session of the user."""
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca))
        handlers = (https, NoRedirects, urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({}))
        opener = urllib.request.build_opener(*handlers)
        self.call(opener, "POST", "auth/", {"username": user, "password": PASSWORD})
        return opener

    def call(self, opener, method, path, body):
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"{URL}/api/{path}", json.dumps(body).encode(), headers, method=method)
        try:
            opener.open(request, timeout=60).close()
        except urllib.error.HTTPError as error:
            raise LabError(f"the OpenID provider refuses {path}: {error.code} {error.read()}") from None

    def start(self):
        command = [str(SYSROOT / "usr/bin/glewlwyd"), "-c", str(self.directory / "conf")]
        self.process = self.lab.spawn_in_hub(command, stdout=subprocess.DEVNULL)

        def is_responding():
            with contextlib.suppress(OSError):
                return self.browser("admin")

        self.admin = wait_until("the OpenID provider answers", is_responding, 60)

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def create(self, redirect_uris):
        """Starts the provider with one client. ID tokens have the claims preferred_username and groups."""
        directory = self.directory
        openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=hub",
                "-addext", f"subjectAltName=IP:{HUB_ADDRESS}", "-keyout", directory / "tls.key", "-out", self.ca)
        openssl("genrsa", "-out", directory / "sign.key", 2048)
        (directory / "conf").write_text(CONF.format(port=PORT, url=URL, directory=directory, modules=MODULES))
        with contextlib.closing(sqlite3.connect(directory / "db")) as db:
            db.execute("PRAGMA synchronous = OFF")
            db.executescript((SYSROOT / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text())
            formats = {name: {"multiple": name == "groups", "read": True, "write": True} for name in ("groups", "nick")}
            parameters = {"use-glewlwyd-connection": True, "data-format": formats, "pbkdf2-iterations": 1}
            db.execute("UPDATE g_user_module_instance SET gumi_parameters = ?", [json.dumps(parameters)])
            db.commit()
        self.start()
        claims = {"preferred_username": "nick", "groups": "groups"}
        parameters = {
            "iss": ISSUER, "jwt-type": "rsa", "jwt-key-size": "256", "key": (directory / "sign.key").read_text(),
            "cert": openssl("rsa", "-in", directory / "sign.key", "-pubout"), "jwks-show": True,
            "access-token-duration": 3600, "refresh-token-duration": 3600, "code-duration": 600,
            "auth-type-code-enabled": True, "pkce-allowed": True, "pkce-mandatory": True, "subject-type": "public",
            "claims": [{"name": name, "user-property": of, "mandatory": True} for name, of in claims.items()],
        }
        self.call(self.admin, "POST", "mod/plugin/", {"module": "oidc", "name": "oidc", "parameters": parameters})
        self.call(self.admin, "POST", "scope/", {"name": "profile", "password_required": True})
        self.call(self.admin, "POST", "client/", {
            "client_id": CLIENT, "confidential": True, "client_secret": CLIENT_SECRET, "redirect_uri": redirect_uris,
            "authorization_type": ["code"], "token_endpoint_auth_method": ["client_secret_basic"], "enabled": True,
        })

    def set_user(self, user, groups, nick=None, new=True):
        body = {"username": user, "nick": nick or user, "groups": groups, "scope": ["openid", "profile"]}
        self.call(self.admin, *(("POST", "user/") if new else ("PUT", f"user/{user}")), {**body, "password": PASSWORD})

    def log_in(self, user, url):
        """Logs in for an authorization request, and consents. Returns where the provider sends the browser."""
        opener = self.browser(user)
        self.call(opener, "PUT", f"auth/grant/{CLIENT}", {"scope": "openid profile"})
        try:
            opener.open(url + "&g_continue", timeout=60)
        except urllib.error.HTTPError as redirect:
            return redirect.headers["Location"]
        raise LabError("the OpenID provider has not sent the browser back")


@contextlib.contextmanager
def provider_in(lab, redirect_uris):
    with tempfile.TemporaryDirectory(dir=lab.state) as directory:
        provider = Provider(lab, Path(directory))
        try:
            provider.create(redirect_uris)
            yield provider
        finally:
            provider.stop()
