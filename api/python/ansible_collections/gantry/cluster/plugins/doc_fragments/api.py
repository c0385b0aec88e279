"""The options that all plugins of the collection have."""


class ModuleDocFragment:
    DOCUMENTATION = """
options:
  api_hosts:
    description:
      - Names or addresses of the cluster's hosts. If one does not answer, the next one is asked.
      - The default is C(GANTRY_HOSTS) of the environment, separated by commas.
    type: list
    elements: str
  api_token:
    description: A token from C(clusterctl token create). The default is C(GANTRY_TOKEN) of the environment.
    type: str
  api_ca:
    description:
      - The file of the cluster's CA.
      - The default is C(GANTRY_CA) of the environment, or C(/etc/gantry/pki/ca.crt).
    type: path
requirements:
  - python3-gantry
"""
