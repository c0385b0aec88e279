// The forms that import an image from a URL, and a machine of another platform. Their tasks outlive them.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { command, option } from "../domains/actions";
import { pageOf, post } from "../../api/api";
import { type Field, useAction, useFields, type Values } from "../../components/form";
import { bytes } from "../../components/format";
import { checksumField, urlArguments, urlField, urlOf, volumeOfUrl } from "./imageurl";
import { isIso } from "../domains/newdomain";
import { Button, Command, Dialog, Refusal } from "../../components/parts";
import { may, mayInAPool } from "../../api/rights";
import { TaskProgress } from "../../components/taskprogress";
import { endOfTask, uploadForImport } from "../../api/transfer";
import type { ImportPlan, Task } from "../../api/types";
import { usePoolField } from "./volumes";

interface Closes {
  onClose: () => void;
}

/** Runs imports one after the other. `last` is the task that has ended last. */
function useImport() {
  const [running, setRunning] = useState(0);
  const [last, setLast] = useState<Task>();
  const action = useAction(() => {});

  async function run(request: object) {
    setLast(undefined);
    const { task: id } = await post<{ task: number }>("imports", request);
    setRunning(id);
    const task = await endOfTask(id).finally(() => setRunning(0));
    setLast(task);
    if (task.state !== "done") throw new Error(task.reason);
  }

  return { ...action, run, running, last, imported: last?.state === "done" && !last.import?.plan_only };
}

function Plan({ spec, disks = [], notes = [], findings = [] }: ImportPlan) {
  return (
    <div class="outcome" role="status">
      {spec && (
        <p>
          {spec.name}: {bytes(spec.memory_bytes ?? 0)}, {spec.vcpus} vCPU{spec.vcpus === 1 ? "" : "s"}
          {disks.map((disk) => `, ${disk.volume} (${bytes(disk.size_bytes ?? 0)})`)}
        </p>
      )}
      <ul class="task-notes" aria-label="What changes">
        {[...notes, ...findings.map(({ text, remedy }) => `${text} ${remedy ?? ""}`)].map((note) => (
          <li>{note}</li>
        ))}
      </ul>
    </div>
  );
}

interface OutcomeProps extends Partial<Closes> {
  state: ReturnType<typeof useImport>;
  line: string;
  label: string;
}

function Outcome({ state: { busy, imported, last, refusal, running }, line, label, onClose }: OutcomeProps) {
  return (
    <>
      {running > 0 && <TaskProgress id={running} />}
      {last?.import?.plan && <Plan {...last.import.plan} />}
      {imported && <p class="state good">{last!.domain || last!.volume} is imported.</p>}
      <Refusal text={refusal} />
      <Command text={line} />
      <footer>
        <Button offered={!!onClose} onClick={onClose}>
          {busy ? "Hide" : "Close"}
        </Button>
        <Button offered={!imported} type="submit" kind="primary" disabled={busy}>
          {label}
        </Button>
        {imported && !onClose && (
          <a class="button" href={pageOf(last!.domain)}>
            Open {last!.domain}
          </a>
        )}
      </footer>
    </>
  );
}

function UrlDialog({ onClose }: Closes) {
  const state = useImport();
  const [source, sourceInputs] = useFields([urlField, checksumField]);
  const [{ pool = "", name = "", template }, inputs] = useFields([
    usePoolField(),
    { name: "name", label: "Name; that of an ISO image ends in .iso", initial: volumeOfUrl(source.url!) },
    {
      name: "template",
      type: "checkbox",
      label: "Create a template with this disk",
      initial: mayInAPool("create") ? "on" : "",
      when: (values) => mayInAPool("create") && !isIso({ name: values.name! }),
    },
  ]);
  const target = template && !isIso({ name }) ? "template" : "volume";
  const line =
    target === "template"
      ? command("template", "create", name || "NAME", ...urlArguments(source), "--pool", pool)
      : command("vol", "import", `${pool}/${name || "NAME"}`, ...urlArguments(source));

  function submit(event: Event) {
    event.preventDefault();
    state.perform(`Import ${name}`, line, () => state.run({ target, name, pool, url: urlOf(source) }));
  }

  return (
    <Dialog title="Import a cloud image or an ISO image from a URL" onClose={onClose}>
      <form onSubmit={submit}>
        {sourceInputs}
        {inputs}
        <Outcome state={state} line={line} label="Import" onClose={onClose} />
      </form>
    </Dialog>
  );
}

function sourceFields(): Field[] {
  const when = ({ origin }: Values) => origin === "esxi";
  const options = [["files", "Files: an OVA, XVA, or an OVF or VMX with its disks"]];
  if (may("download")) options.push(["url", "The URL of an OVA or XVA"]);
  if (may("cluster")) options.push(["esxi", "An ESXi host; the machine is shut down there"]);
  return [
    { name: "origin", label: "Machine of another platform", options },
    ...[urlField, checksumField].map((field) => ({ ...field, when: ({ origin }: Values) => origin === "url" })),
    { name: "esxi", label: "Machine", example: "esxi://root@esx1/web1", pattern: "esxi://.+/.+", when },
    { name: "password", label: "Password", type: "password", when },
    { name: "thumbprint", label: "SHA-256 thumbprint of its certificate (optional)", optional: true, when },
  ];
}

/** The server imports the first upload. */
const describesMachine = (file: File) => Number(/\.(ov[af]|xva|vmx|xml|cfg|conf)$/i.test(file.name));

interface MachineProps {
  /** KEY=VALUE, as in an xl.cfg; the same without secrets. */
  settings: string[];
  shownSettings: string[];
  labels: string[];
  start: boolean;
  /** The fields for these. */
  children: ComponentChildren;
}

/** Its button first checks the machine, and shows what the import would change. */
export function MachineForm({ settings, shownSettings, labels, start, children }: MachineProps) {
  const state = useImport();
  const [files, setFiles] = useState<File[]>([]);
  const [uploading, setUploading] = useState("");
  const [checked, setChecked] = useState("");
  const [from, sourceInputs] = useFields(sourceFields());
  const [{ pool = "", name, networks = "" }, inputs] = useFields([
    usePoolField(),
    { name: "name", label: "Name (optional)", optional: true },
    { name: "networks", label: "Their networks and ours (optional)", example: "VM Network=lan", optional: true },
  ]);
  const first = {
    files: [files[0]?.name ?? "FILE"],
    url: urlArguments(from),
    esxi: [from.esxi || "esxi://HOST/MACHINE", ...option("thumbprint", from.thumbprint)],
  }[from.origin!]!;
  const line = command(
    "import",
    ...first,
    "--pool",
    pool,
    ...option("name", name),
    ...option("network", networks),
    ...option("label", labels.join()),
    ...(start ? ["--start"] : []),
    ...(shownSettings.length ? ["--set", ...shownSettings] : []),
  );
  const plan_only = checked !== line;

  async function source() {
    if (from.origin === "url") return { url: urlOf(from) };
    if (from.origin === "esxi")
      return { esxi: { url: from.esxi, password: from.password, thumbprint: from.thumbprint } };
    const uploads = [];
    for (const file of files)
      uploads.push(
        await uploadForImport(file, pool, (now) =>
          setUploading(`${file.name}: ${bytes(now.done_bytes)} of ${bytes(file.size)} uploaded`),
        ),
      );
    return { uploads };
  }

  function submit(event: Event) {
    event.preventDefault();
    state.perform(`${plan_only ? "Check" : "Import"} ${first[0]}`, plan_only ? `${line} --dry-run` : line, async () => {
      const given = await source().finally(() => setUploading(""));
      await state.run({
        ...given,
        pool,
        name,
        networks: networks.split(/\s*,\s*/).filter(Boolean),
        settings,
        domain: labels.length ? { labels } : undefined,
        start,
        plan_only,
      });
      setChecked(line);
    });
  }

  function choose(chosen: FileList | null) {
    setFiles(Array.from(chosen ?? []).sort((a, b) => describesMachine(b) - describesMachine(a)));
    setChecked("");
  }

  return (
    <form onSubmit={submit}>
      <div class="field-grid">
        {sourceInputs}
        {from.origin === "files" && (
          <label>
            Files
            <input type="file" name="files" multiple required onChange={(event) => choose(event.currentTarget.files)} />
          </label>
        )}
        {inputs}
      </div>
      {children}
      {uploading && <p role="status">{uploading}</p>}
      <Outcome state={state} line={line} label={plan_only ? "Check" : "Import"} />
    </form>
  );
}

export function ImportUrl() {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Button offered={may("download") && mayInAPool("storage")} onClick={() => setOpen(true)}>
        From a URL…
      </Button>
      {open && <UrlDialog onClose={() => setOpen(false)} />}
    </>
  );
}
