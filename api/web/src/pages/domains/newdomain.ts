// What the forms for new domains and disks share: names of volumes and of disks, the maxima.
import type { Field } from "../../components/form";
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

const maximum = { type: "number", optional: true, example: "No more than at its start" } as const;

export const maximumFields: Field[] = [
  {
    ...maximum,
    name: "maxmem",
    label: "Maximum memory (MiB)",
    hint: "The guest needs a balloon driver; Linux has one.",
  },
  { ...maximum, name: "maxvcpus", label: "Maximum vCPUs", hint: "Quotas count both maxima." },
];
