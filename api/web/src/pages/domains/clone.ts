// Clones of a template, like those of `clusterctl clone`: each has its own UUID, MAC addresses and name. The cluster
// creates the disks.
import { MIB } from "../../components/format";
import type { Spec } from "../../api/types";

export interface Draft {
  memory_mib?: number;
  vcpus?: number;
  ssh_keys?: string[];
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

export function newMac(): string {
  const [a, b, c] = crypto.getRandomValues(new Uint8Array(3));
  return ["00", "16", "3e", ...[a! & 0x7f, b!, c!].map((byte) => byte.toString(16).padStart(2, "0"))].join(":");
}

type SpecRequest = Omit<Spec, "cloud_init"> & { cloud_init?: Partial<Spec["cloud_init"]> };

export function cloneSpec(like: Spec, name: string, draft: Draft): SpecRequest {
  const uuid = crypto.randomUUID();
  const memory = draft.memory_mib ? draft.memory_mib * MIB : like.memory_bytes;
  const vcpus = draft.vcpus ?? like.vcpus;
  const spec: SpecRequest = {
    ...like,
    name,
    uuid,
    uefi_vars_of: like.uuid,
    protected: false,
    memory_bytes: memory,
    max_memory_bytes: draft.memory_mib ? memory : like.max_memory_bytes,
    vcpus,
    max_vcpus: Math.max(vcpus, like.max_vcpus),
    disks: [],
    nics: (like.nics ?? []).map((nic) => ({ ...nic, mac: newMac(), ip: "", ifname: "" })),
  };
  if (like.cloud_init || draft.ssh_keys?.length)
    spec.cloud_init = {
      ...like.cloud_init,
      instance_id: uuid,
      hostname: name,
      address: "",
      gateway: "",
      ssh_keys: draft.ssh_keys?.length ? draft.ssh_keys : (like.cloud_init?.ssh_keys ?? []),
    };
  return spec;
}
