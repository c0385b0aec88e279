"""Runs OpenTofu with the provider of this tree in the lab's hub, outside all hosts. Needs `tools/setup tofu`."""

import compileall
import contextlib
import json
import shutil
import subprocess

from .layout import SYSROOT, TREE, LabError
from .linux import patience

PROVIDER = TREE / "api/opentofu"
REQUIREMENT = {"required_providers": {"gantry": {"source": "gantry.internal/gantry/gantry"}}}
APPLY = ("apply", "-auto-approve")


class Tofu:
    """A working directory with a state, in an empty directory."""

    def __init__(self, cluster, home):
        self.cluster, self.directory = cluster, home / "work"
        self.directory.mkdir()
        # Compiled, as in the packages.
        for package in (PROVIDER / "gantry_provider", TREE / "api/python/gantry"):
            compileall.compile_dir(shutil.copytree(package, home / package.name), quiet=1)
        self.program = shutil.copy(PROVIDER / "terraform-provider-gantry", home)
        subprocess.run([PROVIDER / "link-plugin", home / "share", self.program], check=True)
        self.environment = {
            "HOME": home,
            "XDG_DATA_DIRS": home / "share",
            "TF_INPUT": "0",
            "TF_CLI_ARGS": "-no-color",
            "GANTRY_HOSTS": ",".join(map(cluster.address, cluster.hosts)),
            "GANTRY_TOKEN": cluster.admin_token(),
            "GANTRY_CA": shutil.copy(cluster.lab.host_path(cluster.hosts[0], "/etc/gantry/pki/ca.crt"), home),
        }

    def write(self, resources, **blocks):
        """Replaces the configuration. resources: the attributes by address, such as "gantry_domain.web"."""
        nested = [{kind: {name: values}} for at, values in resources.items() for kind, name in [at.split(".")]]
        config = {"terraform": REQUIREMENT, "resource": nested, **blocks}
        (self.directory / "main.tf.json").write_text(json.dumps(config))
        if not (self.directory / ".terraform").exists():
            self.run("init")

    def argv(self, *arguments):
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["env", "-C", str(self.directory), *variables, str(SYSROOT / "opentofu/bin/tofu"), *arguments]

    @contextlib.contextmanager
    def started(self, *arguments):
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with self.cluster.lab.spawn_in_hub(self.argv(*arguments), **pipes) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(self, *arguments, status=0, timeout=180):
        """Returns the output. LabError: it has ended with another status."""
        with self.started(*arguments) as process:
            output = process.communicate(timeout=patience(timeout))[0]
        if process.returncode != status:
            raise LabError(f"tofu {' '.join(arguments)} ended with {process.returncode}: {output}")
        return output

    def changes(self, *arguments):
        """Runs `plan` or `apply`, and returns the planned action by address."""
        lines = map(json.loads, self.run(*arguments, "-json").splitlines())
        planned = (line["change"] for line in lines if line["type"] == "planned_change")
        return {change["resource"]["addr"]: change["action"] for change in planned}

    def converge(self):
        """Applies, requires an empty plan afterwards, and returns the actions of the apply."""
        actions = self.changes(*APPLY)
        self.run("plan", "-detailed-exitcode")
        return actions

    def destroy(self):
        self.run("destroy", "-auto-approve")

    def state(self, address):
        """Returns the attributes of each instance."""
        resources = json.loads((self.directory / "terraform.tfstate").read_text())["resources"]
        found = next(one for one in resources if f"{one['type']}.{one['name']}" == address)
        return [instance["attributes"] for instance in found["instances"]]


def objects(cluster):
    """Returns the names of all that the provider can create, and those of the images in the lab's pool."""
    lists = {kind: cluster.json(kind, "list") for kind in ("template", "vol", "net", "rule")}
    lists |= {"domain": cluster.json("list"), "fw": cluster.json("fw", "show").get("sets", [])}
    files = (path.name for path in cluster.lab.store_path().iterdir() if path.suffix in (".qcow2", ".raw"))
    return {f"{kind} {one['name']}" for kind, items in lists.items() for one in items} | set(files)
