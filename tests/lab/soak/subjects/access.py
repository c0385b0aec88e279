"""Grants. Users with few rights operate domains beside the administrators, and can do just what they were granted."""

import itertools
import re

from lab.soak.expected import Expected
from lab.soak.subject import ADMINS, operation, require
from lab.soak.subjects.labels import ComparedSubject, is_selected, known_domains
from lab.soak.subjects.projects import SHOP, TENANT
from lab.soak.world import eventually

FIRST_GRANTS = {"olga": ("operator", "@tier=web"), "dora": ("admin", "d1"), TENANT: ("admin", SHOP)}
OPERATOR = {"view", "console", "operate", "migrate", "snapshot"}
ROLES = {"viewer": {"view"}, "operator": OPERATOR, "admin": OPERATOR | {"change", "create"}}  # on a domain
# The right on its domain without which a request must fail (docs/admin/command-rights.md). Only ADMINS have the last.
ROUTES = {
    "operate": r"POST domains/{}/(start|shutdown|destroy|pause|unpause|reboot|reset|trigger/power)",
    "migrate": r"POST domains/{}/(migrate|live-update)",
    "snapshot": r"(POST|DELETE) domains/{}/(save|restore|backups|snapshots.*|backups/.*/restore)",
    "change": r"PATCH domains/{}|POST domains/{}/(rename|change|data)",
    "create": r"DELETE domains/{}|POST domains/{}/(clone|template)",
    "cluster": r"POST domains/{}/labels",
}
SUFFICIENT = ("operate",)  # the requests of other rights may need further ones
ENTITLED_ODDS = 30  # that a user with the right is drawn, against one without it


def right_of(route):
    return next((right for right, pattern in ROUTES.items() if re.fullmatch(pattern, route)), None)


def scopes(world):
    return [*known_domains(world), "@tier=web", "@tier=db", SHOP]


def grants_of(world, grantee):
    """Returns (role, scope), without the grants on deleted domains."""
    possible = world.access.expected.possible(grantee)
    grants = {(role, world.labels.spell(scope)) for one in possible for role, scope in one}
    return [grant for grant in grants if grant[1] in scopes(world)]


def grant_body(role, scope):
    if scope.startswith("@"):
        return {"grant": {"role": role, "label": scope[1:]}}
    return {"grant": {"role": role}, "project" if scope == SHOP else "domain": scope}


def rights_by(grants, uuid, labels, project):
    return {right for role, on in grants if on == project or is_selected(on, uuid, labels) for right in ROLES[role]}


class Access(ComparedSubject):
    """expected: for each user a set of (role, a selector or SHOP). compared: an index of the journal."""

    check = "grants-changed"

    def begin_episode(self):
        admin = self.world.admin
        self.expected, self.compared = Expected(frozenset()), len(self.world.journal)
        for user, (role, scope) in FIRST_GRANTS.items():
            admin.post("users", {"name": user})
            self.world.tokens[user] = admin.post("tokens", {"name": user, "user": user, "days": 365})["token"]
            self.grant.function(self, admin, user, role, scope)

    def _may(self, user, right, uuid):
        """Returns the set of the truth values that this has had recently."""
        labels, projects = self.world.labels.expected.recent(uuid), self.world.projects.expected.recent(uuid)
        states = self.expected.recent(user), [uuid], labels, projects
        return {right in rights_by(*state) for state in itertools.product(*states)}

    def users_for(self, routes, domain):
        """Returns the candidates for the user of an operation."""
        rights, users = set(map(right_of, routes)), list(ADMINS * ENTITLED_ODDS)
        if domain in known_domains(self.world) and rights and None not in rights:
            for user in FIRST_GRANTS:
                may = all(any(self._may(user, right, self.world.labels.uuids[domain])) for right in rights)
                users += [user] * (ENTITLED_ODDS if may else 1)
        return users

    @operation("POST users/{}/grants", grantee=FIRST_GRANTS, role=ROLES, scope=scopes)
    def grant(self, api, grantee, role, scope):
        grant = role, self.world.labels.resolve(scope)
        with self.expected.changing(grantee, lambda grants: grants | {grant}):
            api.post(f"users/{grantee}/grants", grant_body(role, scope))

    @operation(
        "POST users/{}/grants",
        weight=0.6,
        grantee=FIRST_GRANTS,
        role=lambda world, grantee: [role for role, _ in grants_of(world, grantee)],
        scope=lambda world, grantee, role: [scope for one, scope in grants_of(world, grantee) if one == role],
    )
    def revoke(self, api, grantee, role, scope):
        grant = role, self.world.labels.resolve(scope)
        with self.expected.changing(grantee, lambda grants: grants - {grant}):
            api.post(f"users/{grantee}/grants", grant_body(role, scope) | {"take": True})

    # ---- checks

    def read(self):
        resolve = self.world.labels.resolve
        return {
            user["name"]: frozenset(
                (grant["role"], resolve(grant["domain"]) or grant["project"] or f"@{grant['label']}")
                for grant in user["grants"]
            )
            for user in self.world.admin.list("users")
            if user["name"] in FIRST_GRANTS
        }

    def check_always(self):
        world = self.world
        requests, self.compared = world.journal[self.compared :], len(world.journal)
        for request in requests:
            if request.user in FIRST_GRANTS and (right := right_of(request.route)):
                may = self._may(request.user, right, request.uuid)
                require(any(may) or request.outcome not in ("done", "failed"), "done-without-right", request)
                require(not (all(may) and right in SUFFICIENT and request.status == 403), "right-denied", request)
        self.compare()
        if not world.faults:  # else a host may know only an earlier state
            for expected in (self.expected, world.labels.expected, world.projects.expected):
                expected.forget_recent()

    def _wrong_rights(self):
        view = self.world.refresh()
        for user in FIRST_GRANTS:
            api = self.world.api(user)
            visible, more = {domain["name"] for domain in api.list("domains", ["name"])}, api.get("me")["more"]
            for name, domain in view.domains.items():
                expected = rights_by(self.expected.certain(user), domain["uuid"], domain["labels"], domain["project"])
                rights = {one for on in more if on["kind"] == "domain" and name in on["names"] for one in on["rights"]}
                if (rights & ROLES["admin"], name in visible) != (expected, bool(expected)):
                    yield f"{user} sees {visible}, and has {rights} on {name} instead of {expected}"

    def check_settled(self):
        self.compare(is_settled=True)
        eventually("rights-wrong", lambda: list(self._wrong_rights()), 10)

    def clean_up(self):
        for user in FIRST_GRANTS:
            self.world.admin.delete(f"users/{user}")
