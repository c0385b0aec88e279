"""The inventory plugin gantry.cluster.domains."""

import re

from ansible.errors import AnsibleParserError
from ansible.plugins.inventory import BaseInventoryPlugin
from ansible.utils.unsafe_proxy import wrap_var

import gantry
from gantry import messages

DOCUMENTATION = """
name: domains
short_description: The domains of a Gantry cluster, in groups by their labels
description:
  - The name of the file must end in C(gantry.yml).
  - A domain with the label C(tier=db) is in the group C(tier_db). Other characters than letters and digits become C(_).
  - Each domain has the variables C(gantry_state), C(gantry_host), C(gantry_uuid) and C(gantry_labels).
  - C(ansible_host) is the address that cloud-init or a network of the cluster gives it, or else one that its guest
    agent reports. Without any, Ansible resolves its name.
extends_documentation_fragment: gantry.cluster.api
options:
  plugin:
    description: Marks the file as one of this plugin.
    required: true
    choices: [gantry.cluster.domains]
  labels:
    description: Only domains that have all of these labels. C(tier=db) needs this value, C(tier) any.
    type: list
    elements: str
    default: []
"""

EXAMPLES = """
plugin: gantry.cluster.domains
api_hosts: [hostA, hostB, hostC]
labels: [stage=production]
"""


class InventoryModule(BaseInventoryPlugin):
    NAME = "gantry.cluster.domains"

    def verify_file(self, path):
        """Whether the file is one for this plugin."""
        return super().verify_file(path) and path.endswith("gantry.yml")

    def parse(self, inventory, loader, path, cache=True):
        """Adds the domains to the inventory."""
        super().parse(inventory, loader, path, cache)
        self._read_config_data(path)
        try:
            cluster = gantry.Cluster(*map(self.get_option, ("api_hosts", "api_token", "api_ca")))
            for listed in cluster.list("domains", ["uuid", "labels"]):
                labels = dict(label.split("=", 1) for label in listed["labels"])
                if not all(wanted in labels or wanted in listed["labels"] for wanted in self.get_option("labels")):
                    continue
                if domain := cluster.find(f"domains/{listed['uuid']}"):
                    self._add({**domain, "labels": labels}, messages.address_of(domain))
        except gantry.Error as error:
            raise AnsibleParserError(str(error)) from None

    def _add(self, domain, address):
        name = self.inventory.add_host(domain["name"])
        for key in ("state", "host", "uuid", "labels"):
            # Others may write labels: Ansible must never run one as a template.
            self.inventory.set_variable(name, f"gantry_{key}", wrap_var(domain[key]))
        if address:
            self.inventory.set_variable(name, "ansible_host", wrap_var(address))
        for key, value in domain["labels"].items():
            self.inventory.add_host(name, self.inventory.add_group(re.sub(r"\W", "_", f"{key}_{value}")))
