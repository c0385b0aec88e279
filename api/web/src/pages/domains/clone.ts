// What the forms for clones send: how each differs from its source. The cluster completes them.
import { MIB } from "../../components/format";

export interface Draft {
  memory_mib?: number;
  vcpus?: number;
  ssh_keys?: string[];
  disk_gib?: number;
  labels?: string[];
}

/** Expands "web[1-3]" to web1, web2, web3; in "web[08-10]" all numbers have the same width. Others stay one name. */
export function namesOf(text: string): string[] {
  const [, before, first, last, behind] = /^([^[]*)\[(\d+)-(\d+)\](.*)$/.exec(text) ?? [];
  if (first === undefined || Number(first) > Number(last)) return [text];
  const width = first.startsWith("0") ? first.length : 0;
  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, i) => before + String(Number(first) + i).padStart(width, "0") + behind,
  );
}

/** JSON leaves out what is undefined, which the clone then takes from its source. */
export const cloneRequest = (name: string, draft: Draft) => ({
  name,
  memory_bytes: draft.memory_mib && draft.memory_mib * MIB,
  vcpus: draft.vcpus,
  cloud_init: draft.ssh_keys?.length ? { ssh_keys: draft.ssh_keys } : undefined,
  disk_bytes: draft.disk_gib && Math.ceil(draft.disk_gib * 1024) * MIB,
  labels: draft.labels,
});
