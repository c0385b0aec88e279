"""Answers the calls of the protocol for all kinds of resources."""

import json
import threading
import traceback
from contextlib import suppress

import gantry
from gantry_provider import protocol, schema
from gantry_provider.domain import Domain
from gantry_provider.journal import Journal, digest
from gantry_provider.resource import Interrupted
from gantry_provider.schema import TEXT, TEXT_LIST, Attribute, decode, encode
from gantry_provider.settings import Network, PlacementRule, RuleSet
from gantry_provider.template import Template
from gantry_provider.volume import Volume

RESOURCES = {
    "gantry_domain": Domain,
    "gantry_template": Template,
    "gantry_volume": Volume,
    "gantry_network": Network,
    "gantry_placement_rule": PlacementRule,
    "gantry_rule_set": RuleSet,
}
ATTRIBUTES = {
    "hosts": Attribute(TEXT_LIST, "Names or addresses; any of them may answer. Default: $GANTRY_HOSTS", None),
    "token": Attribute(TEXT, "From 'clusterctl token create'. Default: $GANTRY_TOKEN", None, sensitive=True),
    "ca_file": Attribute(TEXT, "The certificate of the cluster's CA. Default: $GANTRY_CA", None),
    "project": Attribute(TEXT, "The project of new domains, templates and volumes", None),
}
REFUSALS = (gantry.BadRequest, gantry.Conflict, gantry.Denied, gantry.NotFound)
STATUS_EXISTS = 108
HTTP_KEY_REUSED = 422


class Provider:
    """Each call has a thread of its own."""

    def __init__(self):
        self._cluster = self._cluster_id = None
        self._stopping = threading.Event()
        self._journal = Journal()
        self._delivered = []
        self._handlers = {
            "GetProviderSchema": self._describe,
            "ValidateProviderConfig": lambda *_: None,
            "ConfigureProvider": self._configure,
            "ValidateResourceConfig": self._validate,
            "UpgradeResourceState": self._load,
            "ReadResource": self._read,
            "PlanResourceChange": self._plan,
            "ApplyResourceChange": self._apply,
            "ImportResourceState": self._import,
            "StopProvider": lambda *_: self._stopping.set(),
        }

    def handle(self, call, request):
        """Returns the fields of the reply. It keeps what a handler has set before an error."""
        reply = {}

        def report(text, severity=protocol.WARNING, detail=""):
            reply.setdefault("diagnostics", []).append({"severity": severity, "summary": text, "detail": detail})

        try:
            kind = RESOURCES.get(getattr(request, "kind", None))
            if getattr(request, "private", None):
                reply["private"] = request.private
                self._journal.confirm(request.private)
            self._handlers[call](kind and kind(self._cluster, self._stopping, report), request, reply)
        except (gantry.Error, OSError) as error:
            report(str(error), protocol.ERROR)
        except Exception:  # without a reply the state would lose a new object
            report("Gantry's provider has a bug: please report it", protocol.ERROR, traceback.format_exc())
        return reply

    def close(self):
        """OpenTofu has all results. A name may later be somebody else's, so no entry must claim it any longer."""
        for receipt in self._delivered:
            self._journal.confirm(receipt)

    def _describe(self, _, request, reply):
        reply["provider"] = {"block": {"attributes": schema.describe(ATTRIBUTES)}}
        reply["features"] = {"schema_may_be_cached": True}
        reply["resources"] = [
            {"kind": name, "schema": {"block": {"attributes": schema.describe(kind.ATTRIBUTES), "about": kind.__doc__}}}
            for name, kind in RESOURCES.items()
        ]

    def _configure(self, _, request, reply):
        config = decode(request.config)
        if schema.is_known(config):  # otherwise new objects can still be planned
            schema.validate(ATTRIBUTES, config)
            self._cluster = gantry.Cluster(
                config["hosts"], config["token"], config["ca_file"], project=config["project"]
            )
            self._cluster_id = self._cluster.uuid or config["hosts"]

    def _require_cluster(self):
        if not self._cluster:
            raise gantry.Error("the provider's settings are not known yet: apply what they need first, with -target")

    def _validate(self, resource, request, reply):
        config = decode(request.config)
        schema.validate(resource.ATTRIBUTES, config)
        resource.validate(config)

    def _load(self, resource, request, reply):
        stored = json.loads(request.stored.json)
        reply["state"] = encode({name: stored.get(name) for name in resource.ATTRIBUTES})

    def _read(self, resource, request, reply):
        self._require_cluster()
        state = decode(request.state)
        reply["state"] = encode(schema.respell(resource.ATTRIBUTES, state, resource.read(state)))

    def _import(self, resource, request, reply):
        self._require_cluster()
        state = resource.import_state(request.id)
        if not state:
            raise gantry.Error(f"there is no {resource.NOUN} '{request.id}', or the token's user may not see it")
        reply["imported"] = [{"kind": request.kind, "state": encode(state)}]

    def _plan(self, resource, request, reply):
        state, config = decode(request.state), decode(request.config)
        plan = schema.plan(resource.ATTRIBUTES, state, config, resource.warn)
        if state:
            self._require_cluster()
            reply["replaced_for"] = [{"steps": [{"name": name}]} for name in resource.adjust_plan(state, plan, config)]
        reply["plan"] = encode(plan)

    def _apply(self, resource, request, reply):
        state, plan = decode(request.state), decode(request.plan)
        reply["state"] = encode(state)
        if not plan:
            resource.delete(state)
            reply["state"] = encode(None)
            return
        state = state or self._create(resource, plan, reply)
        reply["state"] = encode(schema.resolve(plan, resource.update(state, plan)))

    def _create(self, resource, plan, reply):
        """Returns the state of the new object. After an error the reply has what exists, which OpenTofu taints."""
        entry = self._journal.claim(self._cluster_id, resource.title(plan))
        try:
            state = entry.key and _resume(resource, plan, entry)
            if not state:
                entry.begin(_without_secrets(resource, plan))
                _submit(resource, plan, entry)
                resource.wait(entry.reply)
                state = _find_created(resource, plan, entry)
        except (Interrupted, gantry.TaskFailed):
            if entry.reply:
                resource.abandon(entry.reply)
                self._deliver(resource, _find_created(resource, plan, entry), entry, reply)
            raise
        self._deliver(resource, state, entry, reply)
        if not state:
            raise gantry.Error(f"{resource.title(plan)} was created, but is gone or not visible to the token's user")
        wanted = _without_secrets(resource, plan)
        for name, one in resource.ATTRIBUTES.items():
            if one.replaces and entry.values[name] != wanted[name]:
                raise gantry.Error(
                    f"an interrupted apply has created {resource.title(plan)} with another {name}: "
                    "apply again to replace it"
                )
            if one.sensitive and entry.values[name] != wanted[name]:
                state[name] = schema.UNKNOWN
        return state

    def _deliver(self, resource, state, entry, reply):
        reply.update(state=encode(state), private=entry.receipt)
        if not state or not resource.HAS_UUID:
            self._delivered.append(entry.receipt)


def _without_secrets(resource, plan):
    values = schema.resolve(plan, None)
    return {name: digest(values[name]) if one.sensitive else values[name] for name, one in resource.ATTRIBUTES.items()}


def _submit(resource, plan, entry):
    try:
        entry.save(resource.submit(plan, entry.key))
    except REFUSALS as error:
        if not isinstance(error, gantry.Denied):  # with a valid token the key may yet find its object
            entry.delete()
        if error.exit_status == STATUS_EXISTS or error.status == HTTP_KEY_REUSED:
            raise gantry.Error(f"{error}. To manage an existing {resource.NOUN}, import it") from None
        raise


def _find_created(resource, plan, entry):
    return resource.read(schema.resolve(plan, None) | resource.identify(plan, entry.reply))


def _resume(resource, plan, entry):
    """Returns the state of the object that an earlier apply has begun to create, or None if nothing is left of it."""
    if entry.reply is None:
        _submit(resource, plan, entry)
    with suppress(gantry.NotFound, gantry.TaskFailed):  # update() tries the rest again
        resource.wait(entry.reply)
    state = _find_created(resource, plan, entry)
    if state and resource.HAS_UUID:
        return state if state["defined"] else None
    # Without a UUID only its values show that nobody has put another object in its place.
    return state if state and schema.plan(resource.ATTRIBUTES, state, entry.values, lambda _: None) == state else None
