"""A management controller for each host: OpenIPMI's simulator in the hub, in front of the lab's power controller.

Needs `tools/setup ipmi`. The simulators end with the lab.
"""

import subprocess

from .hub import LIBRARIES
from .layout import LINK_NETWORKS, SYSROOT, TESTS, host_number

USER, PASSWORD = "admin", "bmc-password"
CONFIG = """\
name "{host}"
set_working_mc 0x20
startlan 1
addr {address} 623
priv_limit admin
allowed_auths_admin md5
guid {number:032x}
endlan
chassis_control "sh {directory}/chassis"
user 2 true "{user}" "{password}" admin 10 md5
"""
COMMANDS = "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 1 1 0 0x80 0 0\nmc_enable 0x20\n"
CHASSIS = """\
power() {{ '{agent}' -n {host} -o $1 > /dev/null; }}
case "$(echo "$*" | tr -d '"')" in
"get power") power status; case $? in 0) echo power:1 ;; 2) echo power:0 ;; *) exit 1 ;; esac ;;
"set power 0") power off ;;
"set power 1") power on ;;
*) exit 1 ;;
esac
"""


def bmc_address(host):
    return f"{LINK_NETWORKS[0]}.{100 + host_number(host)}"


def start_bmc(lab, host):
    """Returns the Popen of the simulator."""
    directory, address = lab.host_state(host) / "bmc", bmc_address(host)
    directory.mkdir()
    values = {"host": host, "number": host_number(host), "address": address, "directory": directory}
    (directory / "lan.conf").write_text(CONFIG.format(user=USER, password=PASSWORD, **values))
    (directory / "commands").write_text(COMMANDS)
    (directory / "chassis").write_text(CHASSIS.format(agent=TESTS / "labkit/fence_lab", host=host))
    lab.run_in_hub(["ip", "address", "add", f"{address}/24", "dev", "br-lab"])
    argv = ["env", f"LD_LIBRARY_PATH={LIBRARIES}", SYSROOT / "usr/bin/ipmi_sim", "-n", "-s", directory]
    argv += ["-c", directory / "lan.conf", "-f", directory / "commands"]
    return lab.spawn_in_hub(argv, stdin=subprocess.DEVNULL)
