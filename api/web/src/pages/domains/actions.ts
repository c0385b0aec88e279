// The actions on domains: the states that they are possible in, and the equivalent commands.
import { may, type Right } from "../../api/rights";
import type { Domain } from "../../api/types";

export interface Action {
  name: string;
  label: string;
  states: string[];
  /** Default: operate. */
  right?: Right;
  /** Shown before an action that interrupts the guest or loses data. */
  warning?: string;
}

const UP = ["running", "paused"];

export const actions: Action[] = [
  {
    name: "start",
    label: "Start",
    states: ["stopped", "saved", "crashed", "failed", "waiting"],
  },
  {
    name: "shutdown",
    label: "Shut down",
    states: ["running"],
    warning: "The guest shuts down.",
  },
  {
    name: "reboot",
    label: "Reboot",
    states: ["running"],
    warning: "The guest restarts.",
  },
  { name: "pause", label: "Pause", states: ["running"] },
  { name: "unpause", label: "Resume", states: ["paused"] },
  {
    name: "save",
    label: "Save",
    right: "snapshot",
    states: UP,
    warning: "The domain's memory is saved to an image, and the domain stops until you start it.",
  },
  {
    name: "live-update",
    label: "Update QEMU",
    right: "migrate",
    states: UP,
    warning: "The guest continues in the installed QEMU. If that is not possible on its host, the domain migrates.",
  },
  {
    name: "destroy",
    label: "Power off",
    states: [...UP, "stopping", "starting"],
    warning: "The domain stops immediately, like pulling the plug. Unwritten data in the guest are lost.",
  },
];

/** Whether the state of the domain and the rights of the user allow the action. */
export function possible(action: Action, domain: Domain): boolean {
  return action.states.includes(domain.state) && may(action.right ?? "operate", { domain: domain.name });
}

/** Quotes a word for a shell if necessary. */
export function quote(arg: string): string {
  return /^[\w@%+=:,./-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`;
}

/** Splits what a user has typed as a list. */
export const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function command(...args: string[]): string {
  return ["clusterctl", ...args.map(quote)].join(" ");
}
