// The fields of the form for a new domain. Which ones it has depends on the source.
import { keysField, moreCloudInitFields } from "./cloudinit";
import { NO_NETWORK, SAME_NETWORK } from "./createrequest";
import type { Field, Values } from "../../components/form";
import { bytes, GIB, MIB } from "../../components/format";
import { cdromField, networkField } from "./hardware";
import { checksumField, urlField, volumeOfUrl } from "../storage/imageurl";
import { isIso, maximumFields, volumeName, volumeOfFile } from "./newdomain";
import { may } from "../../api/rights";
import type { Network, Pool, Template, Volume } from "../../api/types";
import { poolField, sizeField } from "../storage/volumes";

/** What the user may use for a new domain. */
export interface Inventory {
  pools: Pool[];
  volumes: Volume[];
  networks: Network[];
  templates: Template[];
}

const IMAGE_DISK_GIB = 20;
const WINDOWS_DISK_GIB = 64;
const EXAMPLE_URL = "https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2";

const imagesOf = ({ volumes }: Inventory) =>
  volumes.filter((one) => !isIso(one) && one.used_by.length === 0 && may("storage", { pool: one.pool }));

/** Where an image or an ISO image can come from. The first is the default. */
export function originsOf(source: string, inventory: Inventory): string[][] {
  const stored = [["pool", "In the cluster"]];
  const fresh = [...(may("download") ? [["url", "From a URL"]] : []), ["upload", "Upload a file"]];
  if (source === "iso") return inventory.volumes.some(isIso) ? [...stored, ...fresh] : [...fresh, ["pool", "No image"]];
  if (source === "image") return imagesOf(inventory).length ? [...stored, ...fresh] : fresh;
  return [];
}

function sourceFields({ source, from, url = "" }: Values, inventory: Inventory, file = ""): Field[] {
  if (source === "template")
    return [{ name: "template", label: "Template", options: inventory.templates.map(({ name }) => [name]) }];
  if (from === "pool" && source === "iso") return [cdromField(inventory.volumes)];
  if (from === "pool") {
    const options = imagesOf(inventory).map((one) => [
      volumeName(one),
      `${volumeName(one)} (${bytes(one.size_bytes)})`,
    ]);
    return [{ name: "image", label: "Image", hint: "The domain gets a copy; the image does not change.", options }];
  }
  const name = from === "url" ? volumeOfUrl(url) : volumeOfFile(file);
  const hint = source === "image" ? `Such as ${EXAMPLE_URL}` : undefined;
  const kept: Field = {
    name: "volume",
    label: "Keep the image as",
    hint: "It stays in the pool for further domains.",
    initial: name,
  };
  if (source === "iso")
    Object.assign(kept, { pattern: ".+\\.iso", initial: name && name.replace(/(\.iso)?$/, ".iso") });
  return from === "url" ? [{ ...urlField, wide: true, hint }, kept, checksumField] : from ? [kept] : [];
}

function diskFields(typed: Values, inventory: Inventory): Field[] {
  const size = { ...sizeField, label: "Disk (GiB)", ...(typed.os && { initial: String(WINDOWS_DISK_GIB) }) };
  if (typed.source === "template") return [{ ...size, initial: "", example: "As the template", optional: true }];
  const images = typed.source === "image" && typed.from === "pool" ? imagesOf(inventory) : [];
  const image = images.find((one) => volumeName(one) === typed.image) ?? images[0];
  const initial = String(Math.max(IMAGE_DISK_GIB, Math.ceil((image?.size_bytes ?? 0) / GIB)));
  const pool = inventory.pools.find(({ name }) => name === image?.pool) ?? inventory.pools.find((one) => one.shared);
  return [
    typed.source === "iso" ? size : { ...size, initial, example: "As the image", optional: true },
    { ...poolField(inventory.pools), initial: pool?.name },
  ];
}

const labels: Field = {
  name: "labels",
  label: "Labels",
  example: "tier=web",
  optional: true,
  when: () => may("cluster"),
};

/** inherited: the text of the default, if the source has a firmware. */
function firmwareFields(inherited?: string): Field[] {
  const options = [["", inherited ?? "BIOS"], ...(inherited ? [["bios", "BIOS"]] : []), ["uefi", "UEFI"]];
  return [
    { name: "firmware", label: "Firmware", optional: true, when: ({ os }) => !os, options },
    { name: "secure", label: "Secure Boot", type: "checkbox", when: ({ firmware }) => firmware === "uefi" },
  ];
}

function machineFields(typed: Values, inventory: Inventory): Field[] {
  const { source } = typed;
  const templates = source === "template" ? inventory.templates : [];
  const template = templates.find(({ name }) => name === typed.template) ?? templates[0];
  const number = (name: string, label: string, initial: string, inherited?: number): Field =>
    typed.from
      ? { name, label, type: "number", initial }
      : { name, label, type: "number", optional: true, example: String(inherited ?? "As the original") };
  const sizes = [
    number("memory", "Memory (MiB)", source === "iso" ? "4096" : "2048", template && template.memory_bytes / MIB),
    number("vcpus", "vCPUs", "2", template?.vcpus),
  ];
  if (source === "import") return [...sizes, labels, ...firmwareFields("As the original")];
  const network = networkField(inventory.networks);
  const options = [...(template ? [[SAME_NETWORK, "As the template"]] : []), ...network.options!, [NO_NETWORK, "None"]];
  return [
    { name: "name", label: "Name", hint: template && "web[1-20] creates twenty domains." },
    { ...network, options },
    labels,
    ...sizes,
    ...diskFields(typed, inventory),
    {
      name: "os",
      label: "Operating system",
      optional: true,
      when: () => !template,
      options: [
        ["", "Linux or other"],
        ["windows", "Windows (UEFI, TPM 2.0)"],
      ],
    },
    ...firmwareFields(template && "As the template"),
  ];
}

/**
 * typed: what the user has entered, for whatever source. Returns the fields to show, by section, and only their values:
 * nothing hidden is sent.
 */
export function formOf(typed: Values, inventory: Inventory, file?: string) {
  const values: Values = { source: typed.source!, from: typed.from! };
  const shown = (fields: Field[]) =>
    fields.filter(({ name, when, options, initial }) => {
      if (when && !when(values)) return false;
      const valid = !options || options.some(([value]) => value === typed[name]);
      values[name] = (valid ? typed[name] : undefined) ?? initial ?? options?.[0]?.[0] ?? "";
      return true;
    });
  const source = shown(sourceFields(typed, inventory, file));
  const machine = shown(machineFields(typed, inventory));
  const installs = typed.source === "iso" || isIso({ name: values.volume ?? "" });
  // A template or an imported machine may have its own keys, which those of the last domain must not replace.
  const keys = { ...keysField, initial: typed.source === "image" ? typed.lastKeys : "" };
  return {
    values,
    installs,
    source,
    machine,
    login: shown(installs ? [] : [keys]),
    cloudInit: shown(installs ? [] : moreCloudInitFields),
    growth: shown(maximumFields),
    start: shown([
      { name: "start", label: "Start it now", type: "checkbox", initial: typed.source === "import" ? "" : "on" },
    ]),
  };
}
