// The dialog that adds a pool.
import { command } from "./actions";
import { post } from "./api";
import { Ask, type Field, type Values } from "./form";

/** typed, stored: what precedes the place on the command line, and in the cluster (cluster/pool_kind.c). */
const kinds = [
  {
    type: "nfs",
    title: "An NFSv3 export",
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

const fields: Field[] = [
  { name: "name", label: "Name" },
  { name: "type", label: "Kind", options: kinds.map((kind) => [kind.type, kind.title]) },
  ...kinds.map(({ type, label, example }) => ({
    name: type,
    label,
    example,
    when: (wish: Values) => wish.type === type,
  })),
  { name: "shared", type: "checkbox", label: "All hosts see the same files there", when: ({ type }) => type === "dir" },
  { name: "copies", type: "checkbox", label: "Keep each volume on two hosts", when: ({ type }) => type === "lvm" },
];

function poolOf(wish: Values) {
  const { type, typed, stored } = kinds.find((kind) => kind.type === wish.type)!;
  const place = wish[type]!.trim().replace(typed, "");
  const shared = type === "dir" && !!wish.shared;
  const copies = type === "lvm" && wish.copies ? 2 : 0;
  return { pool: { name: wish.name, type, target: stored + place, shared, copies }, typed: typed + place };
}

export function AddPool() {
  return (
    <Ask
      label="Add"
      opener="New pool"
      title="Add a pool"
      text={() =>
        "The storage must exist: the cluster tries it first. " +
        "Add NFSv4, SAN and Ceph pools with 'clusterctl pool add'."
      }
      fields={fields}
      command={(wish) => {
        const { pool, typed } = poolOf(wish);
        const options = [...(pool.shared ? ["--shared"] : []), ...(pool.copies ? ["--copies", "2"] : [])];
        return command("pool", "add", pool.name || "NAME", typed, ...options);
      }}
      run={(wish) => post("pools", { pool: poolOf(wish).pool })}
    />
  );
}
