"""The life of domains."""

from lab.soak import candidates
from lab.soak.subject import Subject, operation
from lab.soak.world import MIB

DISK_MIB = 8


class Domains(Subject):
    def define(self, api, name, pool):
        """Creates and starts a domain with a new volume."""
        api.post("volumes", {"volume": {"pool": pool, "name": name, "size_bytes": DISK_MIB * MIB, "format": "qcow2"}})
        address = f"10.80.0.{51 + candidates.DOMAIN_NAMES.index(name)}"
        disk = f"disk = ['{pool}/{name},qcow2,xvda,rw']"
        options = {"memory": 32, "mb": 1, "rate": 0, "extra": "gw.tick_ms=500", "bare": True, "disk": False}
        api.post("domains", {"config": self.world.cluster.guest_config(name, address, more=[disk], **options), "start": True})

    def begin_episode(self):
        for name, pool in zip(candidates.DOMAIN_NAMES, sorted(self.world.view.pools)):
            self.define(self.world.admin, name, pool)

    @operation("POST domains/{}/migrate", weight=5, domain=candidates.running, host=candidates.other_hosts)
    def migrate(self, api, domain, host):
        api.post(f"domains/{domain}/migrate", {"destination": host})

    def clean_up(self):
        for name, domain in self.world.view.domains.items():
            if domain["state"] != "stopped":
                self.world.admin.post(f"domains/{name}/destroy")
            self.world.admin.delete(f"domains/{name}", force=True, volumes=True)
