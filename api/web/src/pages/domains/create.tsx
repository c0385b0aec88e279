// The form for a new domain, from any source. It sends one request, which the cluster completes without this page.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { AddPool } from "../storage/addpool";
import { pageOf, post } from "../../api/api";
import { namesOf } from "./clone";
import { cloudInitSettings, hasLogin, shownCloudInitSettings } from "./cloudinit";
import { formOf, type Inventory, originsOf } from "./createfields";
import { commandOf, domainOf, requestOf, settingsOf } from "./createrequest";
import { type Field, Input, useAction, type Values } from "../../components/form";
import { MachineForm } from "../storage/imports";
import { all, Loaded } from "../../components/loading";
import { AddNetwork } from "../network/networks";
import { volumeName } from "./newdomain";
import { Button, Command, Refusal } from "../../components/parts";
import { may, mayInAPool, mayInAProject, me } from "../../api/rights";
import { useList } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import { uploadForImport, waitFor } from "../../api/transfer";
import { Progress } from "../storage/transfers";
import type { Network, Pool, Template, Transfer, Volume } from "../../api/types";
import { XlFileForm } from "./xlfile";
import { splitList } from "./actions";
import "./create.css";

/** Value, title and description of the sources that the user may use. */
const sourcesOffered = () => [
  ...(mayInAProject("create") ? [["template", "Template", "A clone, in seconds"]] : []),
  ...(mayInAPool("create", "storage")
    ? [
        ["image", "Cloud image", "Or any disk image"],
        ["iso", "ISO image", "Or an empty disk"],
        ["import", "Import", "OVA, XVA, ESXi"],
      ]
    : []),
  ["file", "xl.cfg file", "All settings, as text"],
];

/** Where the browser keeps the public keys of this user's last domain. */
const keysItem = () => `ssh-keys ${me.value?.user.name}`;

interface ChoiceProps {
  name: string;
  legend: string;
  options: string[][];
  value?: string;
  set: (value: string) => void;
}

function Choice({ name, legend, options, value, set }: ChoiceProps) {
  if (options.length === 0) return null;
  return (
    <fieldset class={`choice ${name}`}>
      <legend class="hidden">{legend}</legend>
      {options.map(([option, title, text]) => (
        <label key={option}>
          <input type="radio" name={name} value={option} checked={option === value} onChange={() => set(option!)} />
          {title}
          {text && <small>{text}</small>}
        </label>
      ))}
    </fieldset>
  );
}

function Notice({ text, children }: { text: string; children?: ComponentChildren }) {
  return (
    <div class="create-notice">
      <p>{text}</p>
      {children}
    </div>
  );
}

function useCreation(values: Values, installs: boolean, file?: File) {
  const [upload, setUpload] = useState<Transfer>();
  const [task, setTask] = useState(0);
  const abort = useRef<AbortController | undefined>(undefined);
  const line = commandOf(values, file?.name);
  const { busy, refusal, perform } = useAction(() => {
    const [name, another] = namesOf(values.name!);
    location.hash = another ? "#/domains" : pageOf(name!, installs && values.start ? "display" : "");
  });

  // Enter submits the form from its top, far from the progress and the error.
  const end = useRef<HTMLElement>(null);
  useEffect(() => {
    if (busy || refusal) end.current?.scrollIntoView({ block: "center" });
  }, [busy, refusal, task, !upload]);

  async function sendFile() {
    await post("domains?dry_run=true", domainOf({ ...values, size: values.size || "1" }));
    abort.current = new AbortController();
    return uploadForImport(file!, values.pool!, setUpload, abort.current.signal).finally(() => setUpload(undefined));
  }

  function submit(event: Event) {
    event.preventDefault();
    if (busy) return;
    perform(`Create ${values.name}`, line, async () => {
      const begun = await post<{ task: number }>(
        ...requestOf(values, values.from === "upload" ? await sendFile() : ""),
      );
      setTask(begun.task);
      await waitFor(begun.task).finally(() => setTask(0));
      if (values.keys) localStorage.setItem(keysItem(), values.keys);
    });
  }

  const footer = (
    <>
      <Command text={line} />
      {upload && (
        <div class="create-progress" data-progress={upload.done_bytes}>
          <Progress transfer={upload} />
          <p class="muted">Keep this tab open. After an interruption, the same file continues where it stopped.</p>
        </div>
      )}
      {task > 0 && (
        <div class="create-progress">
          <TaskProgress id={task} />
          <p class="muted">You can leave this page: the cluster completes the domain.</p>
        </div>
      )}
      <Refusal text={refusal} />
      <footer ref={end}>
        <Button type="submit" kind="primary" disabled={busy}>
          {values.start ? "Create and start" : "Create"}
        </Button>
        {upload && <Button onClick={() => abort.current!.abort()}>Cancel the upload</Button>}
      </footer>
    </>
  );
  return { busy, submit, footer };
}

interface SectionProps {
  form: ReturnType<typeof formOf>;
  set: (changes: Values) => void;
}

function Inputs({ fields, form, set }: SectionProps & { fields: Field[] }) {
  return (
    <div class="field-grid">
      {fields.map((field) => (
        <Input
          key={field.name}
          field={field}
          value={form.values[field.name]!}
          set={(value) => set({ [field.name]: value })}
        />
      ))}
    </div>
  );
}

/** What all sources have in common. */
function Settings(props: SectionProps) {
  const { values, installs, machine, login, cloudInit, growth, start } = props.form;
  return (
    <>
      <h2>Machine</h2>
      <Inputs fields={machine} {...props} />
      <details>
        <summary>Room to grow while it runs</summary>
        <Inputs fields={growth} {...props} />
      </details>
      {!installs && (
        <>
          <h2>Login, by cloud-init</h2>
          <Inputs fields={login} {...props} />
          <details>
            <summary>User, password, fixed address, user-data</summary>
            <Inputs fields={cloudInit} {...props} />
          </details>
          {!hasLogin(values) && !values.os && values.source !== "import" && (
            <Notice
              text={
                "Cloud images have no password. " +
                `Without a key nobody can log in, unless this ${values.source} has a login of its own.`
              }
            />
          )}
        </>
      )}
      <Inputs fields={start} {...props} />
    </>
  );
}

function DomainForm({ typed, set, inventory }: { typed: Values; set: SectionProps["set"]; inventory: Inventory }) {
  const [file, setFile] = useState<File>();
  const origins = originsOf(typed.source!, inventory);
  const from = (origins.find(([origin]) => origin === typed.from) ?? origins[0])?.[0] ?? "";
  const form = formOf({ ...typed, from }, inventory, file?.name);
  const { values, installs } = form;
  const { busy, submit, footer } = useCreation(values, installs, file);
  const stored = !busy && inventory.volumes.find(({ pool, name }) => pool === values.pool && name === values.volume);
  // The default origin changes when an image arrives.
  const props = { form, set: (changes: Values) => set({ from, ...changes }) };
  const takeStored = (volume: Volume, source = installs ? "iso" : "image") =>
    set({ source, from: "pool", [source]: volumeName(volume) });

  if (values.source === "import")
    return (
      <div class="panel create">
        <MachineForm
          settings={[...settingsOf(values), ...cloudInitSettings(values)]}
          shownSettings={[...settingsOf(values), ...shownCloudInitSettings(values)]}
          labels={splitList(values.labels ?? "")}
          start={!!values.start}
        >
          <Settings {...props} />
        </MachineForm>
      </div>
    );
  return (
    <form class="panel create" onSubmit={submit}>
      <fieldset disabled={busy}>
        <Choice name="from" legend="Where the image is" options={origins} value={from} set={(from) => set({ from })} />
        {from === "upload" && (
          <label>
            {typed.source === "iso" ? "ISO file" : "File: qcow2, raw, vmdk, vhdx or vdi"}
            <input type="file" name="file" required onChange={(event) => setFile(event.currentTarget.files?.[0])} />
          </label>
        )}
        <Inputs fields={form.source} {...props} />
        {stored && (
          <Notice text={`The cluster already has ${volumeName(stored)}. A new image needs another name.`}>
            <Button offered={installs || stored.used_by.length === 0} onClick={() => takeStored(stored)}>
              Use that image
            </Button>
          </Notice>
        )}
        <Settings {...props} />
      </fieldset>
      {footer}
    </form>
  );
}

function NewDomain({ find = "", inventory }: { find?: string; inventory: Inventory }) {
  const { pools, networks, templates } = inventory;
  const sources = sourcesOffered();
  const has = (source?: string) => sources.some(([one]) => one === source);
  const first = has(find) ? find : templates.length === 0 && has("image") ? "image" : sources[0]![0]!;
  const [typed, setTyped] = useState<Values>({ source: first, lastKeys: localStorage.getItem(keysItem()) ?? "" });
  const set = (changes: Values) => setTyped((before) => ({ ...before, ...changes }));
  const choose = (source: string) => set({ source, from: "" });
  const { source } = typed;
  useEffect(() => void (source === first || choose(first)), [find]);

  return (
    <div class="new-domain">
      <Choice name="source" legend="Source" options={sources} value={source} set={choose} />
      {source === "file" ? (
        <XlFileForm />
      ) : source === "template" && templates.length === 0 ? (
        <Notice text="There are no templates yet. To get one, set up a domain, shut it down, and convert it.">
          <Button offered={has("image")} onClick={() => choose("image")}>
            Use a cloud image
          </Button>
        </Notice>
      ) : source !== "template" && pools.length === 0 ? (
        <Notice
          text={
            "A domain keeps its disks in a pool, and there is none yet. " +
            (may("cluster") ? "Add one, and continue here." : "Ask an administrator for one.")
          }
        >
          {may("cluster") && <AddPool />}
        </Notice>
      ) : (
        <>
          {networks.length === 0 && source !== "template" && may("cluster") && (
            <Notice
              text={
                "The cluster has no network yet, so the domain would use the hosts' default bridge. " +
                "A private network with NAT needs no setup on the hosts."
              }
            >
              <AddNetwork kind="nat" />
            </Notice>
          )}
          <DomainForm typed={typed} set={set} inventory={inventory} />
        </>
      )}
    </div>
  );
}

export function CreatePage({ find }: { find?: string }) {
  const lists = all(
    useList<Pool>("pools"),
    useList<Volume>("volumes"),
    useList<Network>("networks"),
    useList<Template>("templates"),
  );
  return (
    <>
      <header class="title">
        <h1>New domain</h1>
      </header>
      <Loaded reply={lists}>
        {([pools, volumes, networks, templates]) => (
          <NewDomain
            find={find}
            inventory={{
              pools: pools.filter(({ name: pool }) => may("create", { pool }) && may("storage", { pool })),
              volumes: volumes.filter(({ state }) => state === "ready"),
              networks,
              templates,
            }}
          />
        )}
      </Loaded>
    </>
  );
}
