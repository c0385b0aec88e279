"""Users, their credentials, roles, and the OpenID provider. A token works until it or its user is deleted."""

import base64
import contextlib
import hmac
import http.client
import json
import ssl
import time

from lab.soak.candidates import BOOLEANS
from lab.soak.expected import Expected
from lab.soak.subject import Subject, operation, require
from lab.soak.world import eventually, gantry
from labkit.layout import HUB_ADDRESS

USER, ROLE, GROUP = "una", "helpdesk", "ops"
PASSWORDS = ("first-password", "second-password")
TOKENS = ("ci", "laptop")
FACTOR_DELETIONS = ("me/factors/phone", f"users/{USER}/factors/phone", f"users/{USER}/factors")
TOTP_STEP_S = 30
RARE = 0.15  # they meet few other features


def one_time_code(secret):
    """RFC 6238."""
    digest = hmac.digest(base64.b32decode(secret), int(time.time() / TOTP_STEP_S).to_bytes(8, "big"), "sha1")
    return f"{int.from_bytes(digest[digest[-1] % 16 :][:4], 'big') % 2**31 % 10**6:06}"


def existing(*paths):
    return lambda world: set(paths) <= set(world.accounts.objects.existing())


def missing(path):
    return lambda world: path not in world.accounts.objects.existing()


def user_operation(*routes, **arguments):
    return operation(*routes, weight=RARE, when=existing(f"users/{USER}"), exclusive=True, name=[USER], **arguments)


class Accounts(Subject):
    """objects: whether each path of the API exists. tokens: whether each secret is valid. secrets: by token name."""

    excused = {"POST oidc/test": "changes nothing"}

    def begin_episode(self):
        self.objects, self.tokens, self.secrets = Expected(False), Expected(False), {}
        self.create_user.function(self, self.world.admin, USER)

    def _client(self, token):
        self.world.tokens[USER] = token
        return self.world.api(USER)

    # ---- users and tokens

    @operation("POST users", when=missing(f"users/{USER}"), exclusive=True, name=[USER])
    def create_user(self, api, name):
        with self.objects.setting(f"users/{name}", True):
            api.post("users", {"name": name})

    @user_operation("DELETE users/{}")
    def delete_user(self, api, name):
        with self.objects.setting(f"users/{name}", False), contextlib.ExitStack() as revoked:
            for secret in self.tokens.existing():
                revoked.enter_context(self.tokens.setting(secret, False))
            api.delete(f"users/{name}")
        self.secrets.clear()

    def _remember_token(self, reply):
        self.secrets[reply["name"]] = reply["token"]
        self.tokens.assume(reply["token"], self.objects.possible(f"users/{USER}"))

    @user_operation("POST tokens", token=TOKENS)
    def create_token(self, api, name, token):
        self._remember_token(api.post("tokens", {"name": token, "user": name, "days": 365}))

    @user_operation("DELETE tokens/{}", token=lambda world: world.accounts.secrets)
    def delete_token(self, api, name, token):
        with self.tokens.setting(self.secrets[token], False):
            api.delete(f"tokens/{token}")
        del self.secrets[token]

    # ---- sessions

    def _log_in(self, host, password):
        """Returns the token of a session, or None."""
        tls = ssl.create_default_context(cafile=self.world.lab.host_path("hostA", "/etc/gantry/pki/ca.crt"))
        with contextlib.closing(http.client.HTTPSConnection(host, 8443, timeout=15, context=tls)) as link:
            try:
                body = json.dumps({"user": USER, "password": password})
                link.request("POST", "/api/v1/login", body, {"Content-Type": "application/json"})
                reply = link.getresponse()
            except (OSError, http.client.HTTPException) as error:
                raise gantry.Unavailable(str(error)) from error
            return reply.headers["Set-Cookie"].partition(";")[0].partition("=")[2] if reply.status == 200 else None

    def _session(self, api):
        """Sets the password first, so that it is known, and returns the session's token."""
        api.put(f"users/{USER}/password", {"password": PASSWORDS[0]})
        if not (token := self._log_in(api.host, PASSWORDS[0])):
            raise gantry.Denied(f"{USER} cannot log in")
        return token

    @user_operation("PUT users/{}/password", "PUT me/password")
    def change_password(self, api, name):
        token = self._session(api)
        self._client(token).put("me/password", {"password": PASSWORDS[0], "new_password": PASSWORDS[1]})
        self.tokens.assume(token, [False])

    @user_operation("POST me/tokens", token=TOKENS)
    def create_own_token(self, api, name, token):
        body = {"password": PASSWORDS[0], "name": token, "days": 365}
        self._remember_token(self._client(self._session(api)).post("me/tokens", body))

    @user_operation(
        "POST me/factors/offer",
        "POST me/factors",
        "DELETE me/factors/{}",
        "DELETE users/{}/factors/{}",
        "DELETE users/{}/factors",
        deletion=FACTOR_DELETIONS,
    )
    def use_second_factor(self, api, name, deletion):
        own = self._client(self._session(api))
        secret = own.post("me/factors/offer")["totp_secret"]
        own.post("me/factors", {"name": "phone", "totp_secret": secret, "code": one_time_code(secret)})
        require(not self._log_in(own.host, PASSWORDS[0]), "second-factor-skipped", f"{name} has logged in without it")
        (own if deletion.startswith("me/") else api).delete(deletion)

    @operation("PATCH cluster", weight=RARE, who=("off", "off", "local", "all"))
    def require_second_factor(self, api, who):
        api.patch("cluster", {"require-mfa": who})

    # ---- roles and groups

    @operation("POST roles", weight=RARE, when=missing(f"roles/{ROLE}"))
    def create_role(self, api):
        with self.objects.setting(f"roles/{ROLE}", True):
            api.post("roles", {"role": {"name": ROLE, "rights": ["view", "console"]}})

    @operation("DELETE roles/{}", weight=RARE, when=existing(f"roles/{ROLE}"))
    def delete_role(self, api):
        with self.objects.setting(f"roles/{ROLE}", False):
            api.delete(f"roles/{ROLE}")

    @operation("PUT oidc", weight=RARE, realm=("one", "two"))
    def set_provider(self, api, realm):
        """Hosts contact it only during a login."""
        api.put("oidc", {"provider": {"issuer": f"https://{HUB_ADDRESS}/{realm}", "client_id": "gantry"}})

    @operation("DELETE oidc", weight=RARE)
    def delete_provider(self, api):
        api.delete("oidc")

    @operation("POST oidc/grants", weight=RARE, when=existing(f"roles/{ROLE}"), take=BOOLEANS)
    def grant_to_group(self, api, take):
        with self.objects.setting(f"group-grants/pam:{GROUP}", not take):
            api.post("oidc/grants", {"group": f"pam:{GROUP}", "grant": {"role": ROLE}, "take": take})

    # ---- checks

    def _is_valid(self, secret):
        try:
            return bool(self._client(secret).get("me"))
        except gantry.Denied:
            return False

    def check_settled(self):
        objects = {path: bool(self.world.admin.find(path)) for path in self.objects.keys()}
        require(not (differences := self.objects.differences(objects)), "account-changed", differences)
        self.objects.settle(objects)
        secrets = self.tokens.keys()
        eventually("token-wrong", lambda: self.tokens.differences({one: self._is_valid(one) for one in secrets}), 5)

    def clean_up(self):
        self.world.admin.patch("cluster", {"require-mfa": "off"})
        for path in self.objects.existing():
            if path.startswith("group-grants/"):
                self.grant_to_group.function(self, self.world.admin, take=True)
            else:
                self.world.admin.delete(path)
        with contextlib.suppress(gantry.NotFound):
            self.world.admin.delete("oidc")
