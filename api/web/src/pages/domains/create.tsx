// Creates domains from a template, from an ISO image, from a disk image, or from an xl.cfg file.
import { useEffect, useState } from "preact/hooks";
import { command } from "./actions";
import { awaited, get, pageOf, post } from "../../api/api";
import { cloneRequest, namesOf } from "./clone";
import { useFields, type Field } from "../../components/form";
import { bytes, MIB } from "../../components/format";
import { cdromField, networkField } from "./hardware";
import { configOf, DEFAULT_FORMAT, isIso, volumeName } from "./newdomain";
import { act, Button, Command } from "../../components/parts";
import { may, mayInAPool, mayInAProject } from "../../api/rights";
import { useList } from "../../api/store";
import { Upload } from "../storage/transfers";
import type { Network, Pool, Template, Volume } from "../../api/types";
import { poolField, sizeField, withNewVolume } from "../storage/volumes";
import { all, loaded } from "../../components/loading";
import { XlFileForm } from "./xlfile";

function TemplateForm() {
  const [templates, setTemplates] = useState<Template[]>();
  const [chosen, setChosen] = useState<Template>();
  const [name, setName] = useState("");
  const [memory, setMemory] = useState("");
  const [vcpus, setVcpus] = useState("");
  const [keys, setKeys] = useState("");
  const [disk, setDisk] = useState("");
  const [labelText, setLabelText] = useState("");
  const labels = labelText.split(/[\s,]+/).filter(Boolean);
  useEffect(() => {
    get<Template[]>("templates").then(
      (list) => {
        setTemplates(list);
        setChosen(list[0]);
      },
      () => setTemplates([]),
    );
  }, []);
  const settings = [memory && `memory=${memory}`, vcpus && `vcpus=${vcpus}`].filter(Boolean);
  const line = command(
    "clone",
    chosen?.name ?? "TEMPLATE",
    name || "NAME",
    ...(settings.length ? ["--set", ...settings] : []),
    ...(keys ? ["--ssh-key", "KEYS.pub"] : []),
    ...(disk ? ["--disk-size", `${disk}G`] : []),
    ...(labels.length ? ["--label", labels.join()] : []),
  );

  async function submit(event: Event) {
    event.preventDefault();
    const draft = {
      memory_mib: Number(memory) || undefined,
      vcpus: Number(vcpus) || undefined,
      ssh_keys: keys.split("\n").filter((key) => key.trim()),
      disk_gib: Number(disk) || undefined,
      labels,
    };
    const names = namesOf(name);
    const done = await act(`Create ${name}`, line, async () => {
      const clones = names.map((one) => cloneRequest(one, draft));
      await post(awaited("domains", chosen!.name, "clone"), { clones, start: true });
    });
    if (done) location.hash = names.length > 1 ? "#/domains" : pageOf(name);
  }

  if (templates?.length === 0)
    return (
      <div class="empty">
        <p>
          There are no templates yet. <a href="#/create/iso">Install a domain from an ISO image</a> and convert it, or
          create one from a disk image:
        </p>
        <Command text="clusterctl template create debian --from debian-12.qcow2 --pool vms" />
      </div>
    );
  return (
    <form class="panel create" onSubmit={submit}>
      <fieldset class="choice">
        <legend>Template</legend>
        {templates?.map((template) => (
          <label key={template.name}>
            <input type="radio" name="template" checked={template === chosen} onChange={() => setChosen(template)} />
            {template.name}
            <span class="muted">{bytes(template.memory_bytes)}</span>
          </label>
        ))}
      </fieldset>
      <label>
        Name; web[1-20] creates twenty domains
        <input name="name" required value={name} onInput={(event) => setName(event.currentTarget.value)} />
      </label>
      <label>
        Memory (MiB)
        <input
          type="number"
          min="16"
          placeholder={chosen && String(chosen.memory_bytes / MIB)}
          value={memory}
          onInput={(event) => setMemory(event.currentTarget.value)}
        />
      </label>
      <label>
        vCPUs
        <input
          type="number"
          min="1"
          placeholder={chosen && String(chosen.vcpus)}
          value={vcpus}
          onInput={(event) => setVcpus(event.currentTarget.value)}
        />
      </label>
      <label>
        Enlarge the disk to (GiB)
        <input type="number" min="1" value={disk} onInput={(event) => setDisk(event.currentTarget.value)} />
      </label>
      {may("cluster") && (
        <label>
          Labels, such as tier=web
          <input value={labelText} onInput={(event) => setLabelText(event.currentTarget.value)} />
        </label>
      )}
      <label>
        SSH public keys, one per line (needs cloud-init in the template)
        <textarea rows={2} value={keys} onInput={(event) => setKeys(event.currentTarget.value)} />
      </label>
      <Command text={line} />
      <footer>
        <Button type="submit" kind="primary" disabled={!chosen}>
          Create and start
        </Button>
      </footer>
    </form>
  );
}

/** ofImage: an existing volume becomes its disk; else it gets a new disk, and an ISO image to install from. */
function DiskForm({ ofImage }: { ofImage?: boolean }) {
  const reply = all(useList<Pool>("pools"), useList<Volume>("volumes"), useList<Network>("networks"));
  const [allPools, volumes, allNetworks] = loaded(reply) ? reply : [[], [], []];
  const pools = allPools.filter(({ name: pool }) => may("create", { pool }) && may("storage", { pool }));
  const networks = { ...networkField(allNetworks), source: reply };
  const [uploaded, setUploaded] = useState<string>();
  const unused = volumes.filter((volume) => !isIso(volume) && volume.used_by.length === 0);
  const source: Field = ofImage
    ? { name: "image", label: "Volume that becomes its disk", options: unused.map((volume) => [volumeName(volume)]) }
    : cdromField(volumes);
  const [draft, inputs] = useFields([
    { name: "name", label: "Name" },
    { ...source, initial: source.options!.find(([volume]) => volume === uploaded)?.[0] },
    {
      name: "os",
      label: "Operating system",
      optional: true,
      options: [
        ["", "Linux or other"],
        ["windows", "Windows: Secure Boot, TPM 2.0, a drive for virtio drivers"],
      ],
    },
    { name: "memory", label: "Memory (MiB)", type: "number", initial: "4096" },
    { name: "vcpus", label: "vCPUs", type: "number", initial: "2" },
    ...(ofImage ? [] : [poolField(pools, "Pool of the new disk"), sizeField]),
    { ...networks, options: [...networks.options!, ["-", "None"]] },
  ]);
  const name = draft.name || "NAME";
  const disk = ofImage ? [] : [command("vol", "create", `${draft.pool}/${name}-xvda`, `${draft.size}G`)];
  const line = [...disk, command("create", `${name}.cfg`)].join(" && ");

  async function submit(event: Event) {
    event.preventDefault();
    const pool = pools.find((one) => one.name === draft.pool);
    const image = unused.find((volume) => volumeName(volume) === draft.image);
    const config = configOf({ iso: "", ...draft }, image?.format ?? DEFAULT_FORMAT);
    const create = () => post(awaited("domains"), { config, start: true });
    const done = await act(`Create ${name}`, line, async () => {
      const size_bytes = Math.round(Number(draft.size) * 2 ** 30);
      const volume = { pool: draft.pool, name: `${name}-xvda`, format: DEFAULT_FORMAT, size_bytes };
      if (!ofImage) await post("domains?dry_run=true", { config, start: true, planned_volumes: [volume] });
      await (ofImage ? create() : withNewVolume(pool, `${name}-xvda`, draft.size!, create));
    });
    if (done) location.hash = pageOf(name, "display");
  }

  return (
    <>
      <div class="actions">
        <Upload onDone={setUploaded} />
      </div>
      <form class="panel create" onSubmit={submit}>
        {inputs}
        <Command text={line} />
        <footer>
          <Button type="submit" kind="primary">
            Create and start
          </Button>
        </footer>
      </form>
    </>
  );
}

const sources = [
  { path: "", title: "From a template", form: TemplateForm, offered: () => mayInAProject("create") },
  { path: "iso", title: "From an ISO image", form: () => <DiskForm />, offered: () => mayInAPool("create", "storage") },
  {
    path: "image",
    title: "From a disk image",
    form: () => <DiskForm ofImage />,
    offered: () => mayInAPool("create", "storage"),
  },
  { path: "file", title: "From an xl.cfg file", form: XlFileForm, offered: () => true },
];

export function CreatePage({ find }: { find?: string }) {
  const offered = sources.filter((source) => source.offered());
  const chosen = offered.find((source) => source.path === find) ?? offered[0]!;
  return (
    <>
      <header class="title">
        <h1>New domain</h1>
      </header>
      <nav class="tabs" aria-label="Source">
        {offered.map((source) => (
          <a href={`#/create/${source.path}`} aria-current={source === chosen ? "page" : undefined}>
            {source.title}
          </a>
        ))}
      </nav>
      <chosen.form />
    </>
  );
}
