// The one request that the form for a new domain sends, and its equivalent command. The cluster completes it.
import { command, option, splitList } from "./actions";
import { pathOf } from "../../api/api";
import { namesOf } from "./clone";
import { cloudInitChanges, cloudInitOptions, shownCloudInitSettings } from "./cloudinit";
import type { Values } from "../../components/form";
import { GIB, MIB } from "../../components/format";
import { urlArguments, urlOf } from "../storage/imageurl";

/** Values of the field `network` that are no names of networks. "" is the hosts' default bridge. */
export const NO_NETWORK = "-";
export const SAME_NETWORK = "=";

/** JSON leaves out what is undefined. */
const amount = (text: string | undefined, unit = 1) => Number(text) * unit || undefined;

const specOf = ({ network = SAME_NETWORK, ...values }: Values) => ({
  name: values.name,
  memory_bytes: amount(values.memory, MIB),
  max_memory_bytes: amount(values.maxmem, MIB),
  vcpus: amount(values.vcpus),
  max_vcpus: amount(values.maxvcpus),
  os: values.os || undefined,
  firmware: values.firmware || undefined,
  secure_boot: !!values.secure || undefined,
  nics: network === SAME_NETWORK ? undefined : network === NO_NETWORK ? [] : [{ bridge: network }],
  cloud_init: cloudInitChanges(values),
});

/** The body of POST /domains. It lacks an image that has yet to be imported. */
export const domainOf = (values: Values) => ({
  spec: specOf(values),
  storage: { pool: values.pool, disk_bytes: amount(values.size, GIB), image: values.image, iso: values.iso },
  labels: splitList(values.labels ?? ""),
  start: !!values.start,
});

/** values: of the fields that are shown. upload: the ID of the uploaded image. Returns the path and the body. */
export function requestOf(values: Values, upload?: string): [string, object] {
  const domain = domainOf(values);
  if (values.template) {
    const { spec, storage, labels, start } = domain;
    const addresses = namesOf(spec.cloud_init?.address ?? "");
    const clones = namesOf(values.name!).map((name, i) => {
      const cloud_init = spec.cloud_init && { ...spec.cloud_init, address: addresses[i] };
      return { ...spec, name, cloud_init, disk_bytes: storage.disk_bytes, labels };
    });
    if (addresses[0] && addresses.length !== clones.length)
      throw new Error("Each domain needs its own address: give as many as names, such as 192.0.2.[11-30]/24.");
    return [pathOf("domains", values.template, "clone"), { clones, start }];
  }
  if (values.from === "pool") return ["domains", domain];
  const source = upload ? { uploads: [upload] } : { url: urlOf(values) };
  return ["imports", { ...source, target: "volume", pool: values.pool, name: values.volume, domain }];
}

/** The values that have a key in an xl.cfg. */
export const settingsOf = (values: Values) => [
  ...["memory", "vcpus", "maxmem", "maxvcpus", "os", "firmware"]
    .filter((key) => values[key])
    .map((key) => `${key}=${values[key]}`),
  ...(values.secure ? ["secure_boot=1"] : []),
];

export function commandOf({ memory, vcpus, hash = "", network, ...values }: Values, file = "FILE"): string {
  const source = values.source!;
  const [origin, ...checksum] =
    values.from === "url" ? urlArguments(values) : [values.from === "upload" ? file : values[source]];
  return command(
    "create",
    values.name || "NAME",
    ...option(source, origin),
    ...checksum,
    ...option("memory", memory && `${memory}M`),
    ...option("vcpus", vcpus),
    ...option("disk", values.size && `${values.size}G`),
    ...option("pool", values.pool),
    ...option("network", network === SAME_NETWORK ? "" : network === NO_NETWORK ? "none" : network),
    ...cloudInitOptions(values),
    ...option("label", splitList(values.labels ?? "").join()),
    ...(values.start ? [] : ["--no-start"]),
    ...settingsOf(values),
    ...shownCloudInitSettings({ hash }),
  );
}
