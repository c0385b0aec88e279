// What the forms for new domains and disks send: an xl.cfg, names of volumes and of disks.
import type { Disk } from "../../api/types";

export const volumeName = (volume: { pool: string; name: string }) => `${volume.pool}/${volume.name}`;

/** `clusterctl image create` keeps an ISO image as a volume with the name of its file. */
export const isIso = (volume: { name: string }) => /\.iso$/i.test(volume.name);

/** The name for a volume that is uploaded from a file of this name. */
export const volumeOfFile = (file: string) =>
  file
    .replace(/\.iso$/i, ".iso")
    .replace(/\.(qcow2|raw|img|vmdk|vhdx?|vdi)$/i, "")
    .replace(/[^\w.-]+/g, "_")
    .replace(/^[.-]+/, "");

/** As `clusterctl vol create`. */
export const DEFAULT_FORMAT = "qcow2";

/** The first xvdX whose letter no disk has: hdc and xvdc are the same place. */
export function freeVdev(disks: Disk[]): string {
  const taken = disks.map((disk) => /^(?:xvd|hd|sd)([a-z])/.exec(disk.vdev)?.[1]);
  return `xvd${[..."abcdefghijklmnopqrstuvwxyz"].find((letter) => !taken.includes(letter)) ?? ""}`;
}

/** A string of xl.cfg has the same escapes as one of JSON, as far as names need any. */
const quoted = JSON.stringify;

/** draft: the values of the form. The disk is the first to boot from: while it is empty, the CD-ROM is next. */
export function configOf(draft: Record<string, string>, format: string): string {
  const volume = draft.image ?? `${draft.pool}/${draft.name}-xvda`;
  const disks = [`${volume},${format},xvda,rw`, `${draft.iso},${draft.iso && "raw"},hdc,cdrom`];
  return [
    `name = ${quoted(draft.name)}`,
    'type = "hvm"',
    draft.os && `os = ${quoted(draft.os)}`,
    `memory = ${Number(draft.memory)}`,
    `vcpus = ${Number(draft.vcpus)}`,
    `disk = ${quoted(disks)}`,
    draft.network !== "-" && `vif = ${quoted([draft.network ? `bridge=${draft.network}` : ""])}`,
    'boot = "cd"',
    "vnc = 1",
  ]
    .filter(Boolean)
    .join("\n");
}
