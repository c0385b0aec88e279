// The kinds of pools that the console can add. A unit test compares them with the table in lib/cluster/pool_kind.c.

/** typed, stored: what precedes the place on the command line, and in the cluster. */
export const kinds = [
  {
    type: "nfs",
    title: "An NFS export",
    label: "Address and export",
    example: "192.0.2.9/export/vm",
    typed: "nfs://",
    stored: "nfs://",
  },
  { type: "dir", title: "A directory of each host", label: "Path", example: "/srv/vm", typed: "dir:", stored: "" },
  {
    type: "lvm",
    title: "A volume group of each host",
    label: "Volume group",
    example: "vg0",
    typed: "lvm:",
    stored: "/dev/",
  },
];

/** Turns SERVER:/EXPORT into what follows "nfs://". Leaves other texts alone. */
export const nfsPlace = (written: string) => written.replace(/^([^/]+):\/(?!\/)/, "$1/");

/** draft: the values of the form. Returns the pool for the API, and its target for the command line. */
export function poolOf(draft: Record<string, string>) {
  const { type, typed, stored } = kinds.find((kind) => kind.type === draft.type)!;
  const written = draft[type]!.trim().replace(typed, "");
  const place = type === "nfs" ? nfsPlace(written) : written;
  const shared = type === "dir" && !!draft.shared;
  const replicas = type === "lvm" && draft.replicas ? 2 : 0;
  return { pool: { name: draft.name, type, target: stored + place, shared, replicas }, typed: typed + place };
}
