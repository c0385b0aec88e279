"""Each command of clusterctl is either in the console, or in the manual's list of what the console lacks. No lab runs.

test_all_commands.py checks that documented_rights() has all commands.
"""

import re
from pathlib import Path

from labkit.laptop import commands_in, documented_rights

ROOT = Path(__file__).resolve().parents[3]
SOURCE = "\n".join(path.read_text() for path in (ROOT / "api/web/src").rglob("*.ts*"))
# An argument of command(), which names the equivalent of a button: "word", or a choice of two.
TOKEN = r'\s*(?:[\w.]+\s+\? )?"([a-z-]+)"(?:\s+: "([a-z-]+)")?'
# The commands whose names the console computes, or does not show, by the code that does their work.
UNNAMED = {
    'post("logout")': "`login`, `logout`",
    "function DomainsPage": "`list`, `show`, `uptime`, `block-list`, `network-list`, `snapshot list/show`",
    "function StoragePage": "`pool list/show`, `vol list/show`, `template list/show`",
    "function NetworksPage": "`net list/show`",
    "function FirewallPage": "`fw list/show/add/remove/use/unuse/delete`",
    "function DevicesPage": "`device show`, `pci-list`, `usb-list`",
    "function ProjectsPage": "`project list/show`",
    "function TasksPage": "`task show/watch`",
    "function HostsPage": "`host show`, `fence show`",
    "function RulesPage": "`rule list/show`",
    "function TimelinePage": "`fence history`",
    "function ClusterPage": "`status`, `cluster status/verify`, `ha status`",
    "function MaintenancePage": "`plan drain`",
    "function BalancingPage": "`plan balance`",
    "function BackupsPage": "`repo list/show`, `backup-plan list/show`, `objective list/show`, `backup show`",
    "function NotificationsPage": "`notify show`",
    "function CertificatesPage": "`cert show`",
    "function PeersPage": "`peer show`",
    "function UsersPage": "`user show`, `role list/show`, `token list/show`, `revoke`",
    "function SecondFactors": "`mfa show`",
    "function Replication": "`replication list/show`",
    "function Console": "`console`",
    "function Display": "`vnc`",
    "command(name, domain.name)": "`start`, `shutdown`, `reboot`, `destroy`, `pause`, `unpause`, `save`",
    'verb("reset-nvram"': "`reset-nvram`",
    'name, "screenshot")': "`screenshot`",
    'command("host", verb': "`host promote/demote`",
    'command("block-detach"': "`vol detach`",
}


def commands_of_console():
    found = {name for code, names in UNNAMED.items() if code in SOURCE for name in commands_in(names)}
    for first, other_first, second, other_second in re.findall(rf"\bcommand\({TOKEN}(?:,{TOKEN})?", SOURCE):
        found |= {first, other_first, f"{first} {second}", f"{first} {other_second}"}
    return found


def test_manual_lists_exactly_the_commands_that_the_console_lacks():
    section = (ROOT / "docs/admin/console.md").read_text().split("## Only on the command line")[1].split("\n## ")[0]
    listed = set(commands_in("".join(re.findall(r"^\|.*", section, re.M))))
    lacking = set(documented_rights()) - commands_of_console()
    assert listed == lacking, f"add to console.md: {sorted(lacking - listed)}; remove: {sorted(listed - lacking)}"
