// Sets the fence devices of a host, fences it, confirms that it is off, or switches it on (docs/admin/fencing.md).
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { devicesOf, fenceCommand } from "./fencedevices";
import { DialogButton, type DialogButtonProps } from "../../components/form";
import { may } from "../../api/rights";
import { domains } from "../../api/store";
import type { FenceTest, Host } from "../../api/types";

/** Hosts are set up one after the other, and mostly have the same kind of device. */
let lastAgent = "fence_ipmilan";

export function setFenceDevice({ name: host }: Host): DialogButtonProps {
  return {
    offered: may("cluster"),
    plain: true,
    label: "Save",
    opener: "Fence device",
    title: `Set the fence device of ${host}`,
    text: () =>
      `The cluster uses it to switch ${host} off, before it restarts its domains elsewhere. ` +
      "It replaces all earlier devices of this host. The cluster tests it now, and every hour.",
    fields: [
      {
        name: "agent",
        label: "Agent",
        get initial() {
          return lastAgent;
        },
      },
      { name: "params", label: "Parameters", example: "ip=192.0.2.102 username=admin lanplus=1", optional: true },
      {
        name: "second",
        label: "Parameters of a second device",
        hint: "For the outlet of a second power supply. Both devices have to switch off.",
        optional: true,
      },
      { name: "password", label: "Password", type: "password", optional: true },
      { name: "timeout", label: "Timeout in seconds", type: "number", example: "180", optional: true },
      { name: "watchdog", label: "If it fails, rely on the host's watchdog", type: "checkbox" },
    ],
    command: (draft) => fenceCommand(host, draft),
    run: async (draft) => {
      await post(pathOf("hosts", host, "fence", "devices"), { devices: devicesOf(draft) }, "PUT");
      lastAgent = draft.agent!;
    },
  };
}

export function fenceNow({ name: host, state }: Host): DialogButtonProps {
  const text = () => {
    const names = domains.value.filter((domain) => domain.host === host).map((domain) => domain.name);
    const lost = `These domains stop, and those with HA restart on other hosts: ${names.join(", ")}.`;
    return `The cluster switches ${host} off, like pulling the plug. ${names.length > 0 ? lost : "It has no domains."}`;
  };
  return {
    offered: may("hosts") && ["online", "lost"].includes(state),
    plain: true,
    danger: true,
    label: "Fence",
    opener: "Fence now",
    title: `Fence ${host}`,
    text: text,
    fields: [{ name: "reason", label: "Reason, for the history" }],
    command: ({ reason }) => command("fence", "run", host, "--yes", "--reason", reason || "TEXT"),
    run: ({ reason }) => post(pathOf("hosts", host, "fence"), { reason }),
  };
}

export function confirmOff({ name: host, state }: Host): DialogButtonProps {
  return {
    offered: may("hosts") && ["lost", "fencing"].includes(state),
    plain: true,
    danger: true,
    label: "Confirm",
    opener: "Confirm off",
    title: `Confirm that ${host} is off`,
    text: () =>
      `Go and check that ${host} is off. Its domains then restart on other hosts. ` +
      "If it still runs, two guests write to the same disks and destroy them.",
    fields: [{ name: "host", label: `Type ${host} if you have checked it` }],
    command: () => command("fence", "confirm", host, "--yes"),
    run: async (draft) => {
      if (draft.host !== host) throw new Error(`Nothing was confirmed: type ${host} if that host is off.`);
      await post(pathOf("hosts", host, "fence", "confirm"));
    },
  };
}

export function powerOn({ name: host, state }: Host): DialogButtonProps {
  return {
    offered: may("hosts") && state !== "online",
    plain: true,
    label: "Switch on",
    title: `Switch ${host} on`,
    text: () => `Its fence devices switch ${host} on. It rejoins the cluster when it has booted.`,
    command: () => command("host", "power-on", host),
    run: async () => {
      const { ok, steps } = await post<FenceTest>(pathOf("hosts", host, "power-on"));
      if (!ok) throw new Error(steps.map((step) => step.text).join("; "));
    },
  };
}

/** The buttons that the state of the host allows. */
export function Fencing({ host }: { host: Host }) {
  return (
    <>
      <DialogButton {...setFenceDevice(host)} />
      <DialogButton {...fenceNow(host)} />
      <DialogButton {...confirmOff(host)} />
      <DialogButton {...powerOn(host)} />
    </>
  );
}
