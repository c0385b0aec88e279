// What the user may do, as the cluster reports it (GET /me; docs/admin/rights.md). The console offers nothing else:
//
//   <Button offered={may("hosts")}>    <Ask offered={may("change", { domain: name })}>    {may("access") && ...}
import { computed, signal } from "@preact/signals";
import type { Me } from "./types";

/** What each right permits. */
export const RIGHTS = {
  metrics: "read metrics",
  view: "see objects",
  audit: "read the audit log",
  console: "use consoles and displays",
  operate: "start, stop and pause domains",
  migrate: "migrate domains",
  snapshot: "snapshots, saved domains and backups",
  change: "change domains",
  create: "create and delete domains",
  storage: "manage volumes",
  download: "make the hosts fetch images from URLs",
  network: "connect domains to networks",
  devices: "give PCI and USB devices to domains",
  limits: "HA priority, CPU shares and I/O limits",
  hosts: "maintenance and fencing",
  cluster: "pools, networks, rules, files of the hosts",
  access: "users and roles, and so everything",
};

export type Right = keyof typeof RIGHTS;

type Kind = "domain" | "pool" | "network" | "device" | "project";

/** store.ts keeps it current. undefined: before the first login. */
export const me = signal<Me | undefined>(undefined);

/** The rights on single objects, by "KIND NAME". */
const byObject = computed(
  () => new Map(me.value?.more.flatMap(({ kind, names, rights }) => names.map((name) => [`${kind} ${name}`, rights]))),
);

/** Whether the user has the right on the object; without one, on the whole cluster. */
export function may(right: Right, on: Partial<Record<Kind, string>> = {}): boolean {
  return (
    !!me.value?.rights.includes(right) ||
    Object.entries(on).some(([kind, name]) => byObject.value.get(`${kind} ${name}`)?.includes(right))
  );
}

/** The objects on which the user has the right without having it on the whole cluster. */
export function grantedOn(right: Right, kind: Kind): string[] {
  return (me.value?.more ?? []).filter((on) => on.kind === kind && on.rights.includes(right)).flatMap((on) => on.names);
}

/** Whether the user has all these rights on the cluster, or together on at least one pool. */
export function mayInAPool(...rights: Right[]): boolean {
  const pools = ["", ...rights.flatMap((right) => grantedOn(right, "pool"))];
  return pools.some((pool) => rights.every((right) => may(right, { pool })));
}

/** Whether the user has the right on the cluster, or on at least one project. */
export const mayInAProject = (right: Right) => may(right) || grantedOn(right, "project").length > 0;

export const hasRole = computed(() => !!me.value && me.value.rights.length + me.value.user.grants.length > 0);
