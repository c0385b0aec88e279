// A domain's configuration in the form of its page, and the differences after editing.
import { command, wordsOf } from "../domains/actions";
import { MIB } from "../../components/format";
import type { Policy, Spec } from "../../api/types";

export interface Setup {
  name: string;
  labels?: string[];
  spec: Spec;
  policy: Policy;
}

/** The contents of the form's fields. */
export interface Wish {
  memory: string;
  vcpus: string;
  boot: string;
  priority: string;
  order: string;
  restarts: string;
  labels: string;
}

export function wishOf({ spec, policy, labels }: Setup): Wish {
  return {
    memory: String(spec.memory_bytes / MIB),
    vcpus: String(spec.vcpus),
    boot: spec.boot_order ?? "",
    priority: String(policy.priority),
    order: String(policy.order),
    restarts: String(policy.restarts),
    labels: (labels ?? []).join(" "),
  };
}

/** Only the differences, so that changes by others to the rest are kept. */
export function patchOf(was: Wish, wish: Wish) {
  const differs = (key: keyof Wish) => wish[key] !== was[key];
  const spec: Partial<Spec> = {};
  const policy: Partial<Policy> = {};
  if (differs("memory")) spec.memory_bytes = Number(wish.memory) * MIB;
  if (differs("vcpus")) spec.vcpus = Number(wish.vcpus);
  if (differs("boot")) spec.boot_order = wish.boot;
  for (const key of ["priority", "order", "restarts"] as const) if (differs(key)) policy[key] = Number(wish[key]);
  return {
    ...(Object.keys(spec).length && { spec }),
    ...(Object.keys(policy).length && { policy }),
    ...(differs("labels") && { labels: wordsOf(wish.labels) }),
  };
}

/** The equivalent commands. */
export function commandsOf(name: string, was: Wish, wish: Wish): string {
  const { spec, policy, labels } = patchOf(was, wish);
  const lines = [];
  if (spec) {
    const settings = (["memory", "vcpus", "boot"] as const).filter((key) => wish[key] !== was[key]);
    lines.push(command("edit", name, ...settings.map((key) => `${key}=${wish[key]}`)));
  }
  if (policy)
    lines.push(command("ha", "set", name, ...Object.entries(policy).flatMap(([key, n]) => [`--${key}`, String(n)])));
  if (labels) {
    const gone = wordsOf(was.labels).filter((label) => !labels.includes(label));
    const keys = labels.map((label) => label.split("=")[0]);
    const emptied = gone.map((label) => label.split("=")[0]).filter((key) => !keys.includes(key));
    lines.push(command("rule", "label", name, ...labels, ...emptied.map((key) => `${key}=`)));
  }
  return lines.join(" && ");
}
