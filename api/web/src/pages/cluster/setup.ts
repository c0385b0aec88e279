// A domain's configuration in the form of its page, and the differences after editing.
import { command, splitList } from "../domains/actions";
import { cloudInitChanges, cloudInitValues, shownCloudInitSettings } from "../domains/cloudinit";
import { MIB } from "../../components/format";
import type { Policy, Spec } from "../../api/types";

export interface Setup {
  name: string;
  labels?: string[];
  spec: Spec;
  ha: boolean;
  policy: Policy;
}

/** The contents of the form's fields. */
export type Draft = ReturnType<typeof draftOf>;

export function draftOf({ spec, ha, policy, labels }: Setup) {
  return {
    memory: String(spec.memory_bytes / MIB),
    vcpus: String(spec.vcpus),
    maxmem: spec.max_memory_bytes! > spec.memory_bytes ? String(spec.max_memory_bytes! / MIB) : "",
    maxvcpus: spec.max_vcpus! > spec.vcpus ? String(spec.max_vcpus) : "",
    ...cloudInitValues(spec.cloud_init),
    forget: "",
    boot: spec.boot_order ?? "",
    liveUpdate: String(spec.live_update ?? "default"),
    ha: ha ? "yes" : "no",
    priority: String(policy.priority),
    order: String(policy.order),
    restarts: String(policy.restarts),
    labels: (labels ?? []).join(" "),
  };
}

/** An empty maximum is the value itself. */
const settingsOf = ({ memory, vcpus, maxmem, maxvcpus, boot }: Draft) => ({
  memory,
  vcpus,
  maxmem: maxmem || memory,
  maxvcpus: maxvcpus || vcpus,
  boot,
});

/** Only the differences, so that changes by others to the rest are kept. */
export function patchOf(was: Draft, draft: Draft) {
  const differs = (key: keyof Draft) => draft[key] !== was[key];
  const spec: Partial<Omit<Spec, "cloud_init">> & { cloud_init?: object } = {};
  const cloudInit = cloudInitChanges(draft, was);
  const policy: Partial<Policy> = {};
  if (differs("memory")) spec.memory_bytes = Number(draft.memory) * MIB;
  if (differs("vcpus")) spec.vcpus = Number(draft.vcpus);
  if (differs("maxmem")) spec.max_memory_bytes = Number(settingsOf(draft).maxmem) * MIB;
  if (differs("maxvcpus")) spec.max_vcpus = Number(settingsOf(draft).maxvcpus);
  if (cloudInit || draft.forget)
    spec.cloud_init = { ...(draft.forget && { user_data: null, password_hash: null }), ...cloudInit };
  if (differs("boot")) spec.boot_order = draft.boot;
  if (differs("liveUpdate")) spec.live_update = draft.liveUpdate as Spec["live_update"];
  for (const key of ["priority", "order", "restarts"] as const) if (differs(key)) policy[key] = Number(draft[key]);
  return {
    ...(Object.keys(spec).length && { spec }),
    ...(Object.keys(policy).length && { policy }),
    ...(differs("ha") && { ha: draft.ha === "yes" }),
    ...(differs("labels") && { labels: splitList(draft.labels) }),
  };
}

/** The equivalent commands. */
export function commandsOf(name: string, was: Draft, draft: Draft): string {
  const { spec, ha, policy, labels } = patchOf(was, draft);
  const lines = [];
  if (spec) {
    const settings = (["memory", "vcpus", "maxmem", "maxvcpus", "boot"] as const).filter(
      (key) => draft[key] !== was[key],
    );
    const pairs = settings.map((key) => `${key}=${settingsOf(draft)[key]}`);
    if (cloudInitChanges(draft, was)) pairs.push(...shownCloudInitSettings(draft));
    if (spec.live_update)
      pairs.push(`gantry_live_update=${{ default: "default", off: "0", on: "1" }[spec.live_update]}`);
    if (draft.forget) lines.push(command("cloud-init", name, "--forget"));
    if (pairs.length) lines.push(command("edit", name, ...pairs));
  }
  if (ha !== undefined) lines.push(command("ha", "set", name, "--enabled", draft.ha));
  if (policy)
    lines.push(command("ha", "set", name, ...Object.entries(policy).flatMap(([key, n]) => [`--${key}`, String(n)])));
  if (labels) {
    const gone = splitList(was.labels).filter((label) => !labels.includes(label));
    const keys = labels.map((label) => label.split("=")[0]);
    const emptied = gone.map((label) => label.split("=")[0]).filter((key) => !keys.includes(key));
    lines.push(command("label", name, ...labels, ...emptied.map((key) => `${key}=`)));
  }
  return lines.join(" && ");
}
