// The dialog that adds a pool.
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { DialogButton, type DialogButtonProps, type Field, type Values } from "../../components/form";
import { kinds, poolOf } from "./poolkinds";

const fields: Field[] = [
  { name: "name", label: "Name" },
  { name: "type", label: "Kind", options: kinds.map((kind) => [kind.type, kind.title]) },
  ...kinds.map(({ type, label, example }) => ({
    name: type,
    label,
    example,
    when: (draft: Values) => draft.type === type,
  })),
  { name: "shared", type: "checkbox", label: "All hosts see the same files there", when: ({ type }) => type === "dir" },
  { name: "replicas", type: "checkbox", label: "Keep each volume on two hosts", when: ({ type }) => type === "lvm" },
];

export const addPool: DialogButtonProps = {
  label: "Add",
  opener: "New pool",
  title: "Add a pool",
  text: () =>
    "The storage must exist: the cluster tries it first. Add SAN and Ceph pools with 'clusterctl pool create'.",
  fields: fields,
  command: (draft) => {
    const { pool, typed } = poolOf(draft);
    const options = [...(pool.shared ? ["--shared"] : []), ...(pool.replicas ? ["--replicas", "2"] : [])];
    return command("pool", "create", pool.name || "NAME", typed, ...options);
  },
  run: (draft) => post("pools", { pool: poolOf(draft).pool }),
};

export function AddPool() {
  return <DialogButton {...addPool} />;
}
