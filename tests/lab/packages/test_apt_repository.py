"""Tests the repository of tools/package with tiny packages, and with the apt of Debian 12 and of Debian 13."""

import os
import shutil
import subprocess

import pytest

from labkit.layout import SYSTEM_PATH, TREE
from labkit.linux import patience

SUITES = {12: "bookworm", 13: "trixie"}
CONTROL = "Package: gantry\nVersion: {}\nArchitecture: amd64\nMaintainer: a <a@example.org>\nDescription: a test\n"
# Arguments: a system of tools/in-debian, which stays as it is; an empty directory; the repository; the script.
ENTER = """
mount -t tmpfs tmpfs "$2" && cd "$2" && mkdir upper work root
mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" overlay root
mount --rbind /dev root/dev
mount --mkdir --bind "$3" root/srv/gantry-apt
rm -f root/etc/apt/sources.list root/etc/apt/sources.list.d/*
exec chroot root sh -ec "$4"
"""
INSTALL = "apt-get -y install gantry >&2; cat /gantry"
each_release = pytest.mark.parametrize("release", SUITES)


def run(*argv, **variables):
    env = {**os.environ, "PATH": SYSTEM_PATH, "LC_ALL": "C", **variables}
    return subprocess.run(argv, env=env, capture_output=True, text=True, timeout=patience(120), check=False)


def succeeds(done):
    assert done.returncode == 0, done
    return done.stdout


class Maintainer:
    """Has a home directory with a repository."""

    def __init__(self, home):
        self.home, self.repository = home, home / "repository"
        self.variables = {"HOME": home, "GNUPGHOME": home / "gpg", "XDG_DATA_HOME": ""}
        (home / "gpg").mkdir(0o700, parents=True, exist_ok=True)

    def publish(self, version, *options, content="genuine"):
        """Adds a package for each release, with the file /gantry."""
        source, packages = self.home / "source", self.home / version
        for directory in (source / "DEBIAN", packages):
            directory.mkdir(parents=True, exist_ok=True)
        for release in SUITES:
            (source / "DEBIAN/control").write_text(CONTROL.format(f"{version}+deb{release}"))
            (source / "gantry").write_text(f"{content} {version} for {release}\n")
            succeeds(run("dpkg-deb", "-Znone", "--build", source, packages, SOURCE_DATE_EPOCH="1"))
        return run(TREE / "tools/package", "--from", packages, *options, self.repository, **self.variables)

    def files(self):
        return {file: file.read_bytes() for file in self.repository.rglob("*") if file.is_file()}

    def on_host(self, release, script):
        """Runs a script in a new Debian whose only source is the repository, after `apt-get update`."""
        source = f"/srv/gantry-apt/gantry-{SUITES[release]}.sources"
        script = f"cp {source} /etc/apt/sources.list.d/; apt-get update >&2; {script}"
        (self.home / "host").mkdir(exist_ok=True)
        arguments = [TREE / f"build-debian-{release}", self.home / "host", self.repository, script]
        return run("unshare", "--mount", "--net", "sh", "-ec", ENTER, "sh", *arguments)


@pytest.fixture
def maintainer(tmp_path_factory):
    maintainer = Maintainer(tmp_path_factory.mktemp("home"))  # short, because it has the sockets of gpg-agent
    yield maintainer
    run("gpgconf", "--kill", "gpg-agent", **maintainer.variables)


@pytest.fixture
def own_key(maintainer):
    """The options for a key in the maintainer's keyring."""
    generate = ["gpg", "--batch", "--passphrase=", "--quick-generate-key", "me@example.org", "ed25519"]
    succeeds(run(*generate, **maintainer.variables))
    return "--key", "me@example.org"


def assert_refused(done, *reasons):
    assert done.returncode and not done.stdout and any(reason in done.stderr for reason in reasons), done


@each_release
def test_apt_installs_newest_version_of_its_release_and_downgrades(maintainer, release):
    for version in ("1.0", "1.1"):
        succeeds(maintainer.publish(version))
    downgrade = f"apt-get -y --allow-downgrades install gantry=1.0+deb{release} >&2; cat /gantry"
    done = maintainer.on_host(release, f"{INSTALL}; {downgrade}")
    assert succeeds(done) == f"genuine 1.1 for {release}\ngenuine 1.0 for {release}\n"
    assert "\nW: " not in done.stderr


@each_release
def test_apt_refuses_repository_signed_with_another_key(maintainer, own_key, release):
    succeeds(maintainer.publish("1.0", *own_key))
    assert "genuine" in succeeds(maintainer.on_host(release, INSTALL))
    other = Maintainer(maintainer.home / "2")
    succeeds(other.publish("1.0"))
    shutil.copytree(other.repository / "dists", maintainer.repository / "dists", dirs_exist_ok=True)
    assert_refused(maintainer.on_host(release, INSTALL), "NO_PUBKEY", "Missing key")


@each_release
@pytest.mark.parametrize(
    "files, text, reasons",
    [
        ("*.deb", b"genuine", ["Hash Sum mismatch"]),
        ("Packages", b"a test", ["Hash Sum mismatch"]),
        ("InRelease", b"Gantry", ["BADSIG", "signature verification failed"]),
    ],
    ids=["package", "index", "release"],
)
def test_apt_refuses_changed_file(maintainer, release, files, text, reasons):
    succeeds(maintainer.publish("1.0"))
    for file in maintainer.repository.rglob(files):
        file.write_bytes(file.read_bytes().replace(text, text.upper()))
    assert_refused(maintainer.on_host(release, INSTALL), *reasons)


def test_generated_key_is_announced_and_kept_outside_the_repository(maintainer):
    directory = maintainer.home / ".local/share/gantry/apt-key"
    assert f"GENERATED key without a passphrase, in {directory}" in succeeds(maintainer.publish("1.0"))
    assert directory.stat().st_mode & 0o777 == 0o700
    assert not [file for file, content in maintainer.files().items() if b"private" in content.lower()]
    maintainer.repository = maintainer.home
    assert_refused(maintainer.publish("1.0"), "would publish the secret key")


def test_sources_keep_their_url_and_key_in_later_runs(maintainer):
    source = maintainer.repository / "gantry-trixie.sources"
    succeeds(maintainer.publish("1.0", "--url", "https://example.org/apt"))
    before = source.read_text()
    succeeds(maintainer.publish("1.1"))
    assert source.read_text() == before and "\nURIs: https://example.org/apt\n" in before


def test_published_repository_keeps_its_key_and_its_packages(maintainer, own_key):
    for _ in range(2):
        assert "GENERATED" not in succeeds(maintainer.publish("1.0", *own_key))
    before = maintainer.files()
    assert_refused(maintainer.publish("1.1"), "use it with --key")
    assert_refused(maintainer.publish("1.1", "--key", "nobody"), "not exactly one secret key")
    assert_refused(maintainer.publish("1.0", *own_key, content="rebuilt"), "raise the version")
    assert maintainer.files() == before


def test_rebuilt_version_replaces_the_former_under_a_generated_key(maintainer):
    succeeds(maintainer.publish("1.0"))
    assert "apt reinstall" in succeeds(maintainer.publish("1.0", content="rebuilt"))
    assert succeeds(maintainer.on_host(13, INSTALL)) == "rebuilt 1.0 for 13\n"


def test_packages_are_built_again_only_for_other_sources_or_options(maintainer):
    """In a tree whose build only makes an empty package."""
    tree, tools = maintainer.home / "tree", maintainer.home / "tree/tools"
    for directory in (tools, tree / "debian/DEBIAN"):
        directory.mkdir(parents=True)
    for name in ("package", "build-debs", "steps.sh"):
        shutil.copy(TREE / "tools" / name, tools)
    for name in ("setup", "build", "lintian"):
        (tools / name).symlink_to("/bin/true")
    (tools / "dpkg-buildpackage").write_text("#!/bin/sh\ndpkg-deb --build debian ..\n")
    (tools / "dpkg-buildpackage").chmod(0o755)
    (tree / "debian/DEBIAN/control").write_text(CONTROL.format("1.0+deb12"))
    (tree / "debian/changelog").touch()
    succeeds(run("env", "-C", tree, "sh", "-c", "git init && git add ."))

    def builds(**variables):
        done = run(tools / "package", "--native", PATH=f"{tools}:{SYSTEM_PATH}", **maintainer.variables, **variables)
        return "Building the packages" in succeeds(done)

    assert builds() and (tree / "build-repository/pool/bookworm/gantry_1.0+deb12_amd64.deb").exists()
    os.utime(tree / "debian/DEBIAN/control", (1, 1))
    assert not builds()
    (tree / "debian/changelog").write_text("changed")
    assert builds()
    assert builds(DEB_CFLAGS_APPEND="-O1")
