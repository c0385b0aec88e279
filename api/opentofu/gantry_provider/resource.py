"""What all kinds of resources share."""

import time

import gantry
from gantry_provider.schema import UNKNOWN

WAIT_S = 1  # how soon a wait notices an interrupt


class Interrupted(gantry.Error):
    def __init__(self):
        super().__init__("the apply was interrupted: run it again")


class Resource:
    """One call of the protocol for one object. `values`, `state` and `plan` are dicts with all ATTRIBUTES.

    A subclass has these, and its methods raise gantry.Error:

        submit(plan, key)     sends the one request that creates the object, and returns the reply without waiting
        observe(state)        returns the attributes that the cluster shows, or None if the object is gone
        update(state, plan)   makes what is missing, and returns values for the unknown attributes. It can be repeated
    """

    NOUN = ""
    COLLECTION = ""  # its path in the API
    ATTRIBUTES = {}
    HAS_UUID = False

    def __init__(self, cluster, stopping, warn):
        """stopping: a threading.Event. warn(text) shows a warning."""
        self.cluster, self.stopping, self.warn = cluster, stopping, warn

    def name_of(self, values):
        return values["name"]

    def title(self, values):
        return f"{self.NOUN} '{self.name_of(values)}'"

    def path(self, values):
        return f"{self.COLLECTION}/{values['id']}"

    def validate(self, config):
        """Checks what concerns several attributes."""

    def adjust_plan(self, state, plan, config):
        """Changes the plan of an existing object. Returns the attributes for which it has to be replaced."""
        return [name for name, one in self.ATTRIBUTES.items() if one.replaces and plan[name] != state[name]]

    def identify(self, plan, reply):
        """Returns the attributes by which observe() finds what submit() has created."""
        return {"id": self.name_of(plan)}

    def abandon(self, reply):
        """Is called if the apply is interrupted before the object is complete."""

    def read(self, state):
        found = self.observe(state) if state["id"] else None
        return found and state | found

    def import_state(self, name):
        """Returns the state of an object that the provider has not created, or None."""
        state = {key: None if one.default is UNKNOWN else one.default for key, one in self.ATTRIBUTES.items()}
        state |= {key: one.placeholder for key, one in self.ATTRIBUTES.items() if one.write_only}
        return self.read(state | {"id": name})

    def delete(self, state):
        self.remove(self.path(state))

    def remove(self, path, force=False):
        """Deletes an object unless it is gone."""
        try:
            self.wait(self.cluster.delete(path, wait=False, force=force))
        except gantry.NotFound:
            pass

    def act(self, path, body=None):
        self.wait(self.cluster.post(path, body, wait=False))

    def wait(self, reply, timeout_s=float("inf")):
        """Waits for the task of a reply, if it has one. Returns False after the timeout."""
        deadline = time.monotonic() + timeout_s
        while reply.get("task"):
            try:
                self.cluster.wait(reply["task"], WAIT_S)
                break
            except gantry.TaskTimeout:
                self.pause(0)
                if time.monotonic() >= deadline:
                    return False
        return True

    def pause(self, seconds=WAIT_S):
        if self.stopping.wait(seconds):
            raise Interrupted

    def idle_volume(self, name):
        """Returns the volume POOL/NAME once no host works on it, or None if it is gone."""
        while (volume := self.cluster.find(f"volumes/{name}")) and volume["state"] not in ("ready", "failed"):
            self.pause()
        return volume

    def grow_volume(self, name, size):
        volume = self.idle_volume(name)
        if not volume or volume["size_bytes"] < size:
            self.act(f"volumes/{name}/resize", {"size_bytes": size})
