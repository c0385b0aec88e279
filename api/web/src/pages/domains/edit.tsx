// The dialog that changes a domain. If another user was faster, it shows their changes instead of overwriting them.
import { useEffect, useState } from "preact/hooks";
import { getTagged, pathOf, Problem, send } from "../../api/api";
import { keysField, moreCloudInitFields } from "./cloudinit";
import { type Field as FormField, Input } from "../../components/form";
import { maximumFields } from "./newdomain";
import { act, Button, Command, Dialog } from "../../components/parts";
import { may } from "../../api/rights";
import { commandsOf, patchOf, draftOf, type Setup, type Draft } from "../cluster/setup";

const ORDERS = [
  ["c", "Disk"],
  ["cd", "Disk, then CD-ROM"],
  ["dc", "CD-ROM, then disk"],
  ["nc", "Network, then disk"],
  ["cn", "Disk, then network"],
];

const cloudInitFields: FormField[] = [
  keysField,
  ...moreCloudInitFields,
  { name: "forget", type: "checkbox", label: "Remove the stored user-data and password" },
];

interface FieldProps {
  label: string;
  /** What the user had typed before somebody else's change was loaded. */
  lost?: string;
  children: preact.ComponentChildren;
}

function Field({ label, lost, children }: FieldProps) {
  return (
    <label>
      {label}
      {children}
      {lost !== undefined && <span class="lost">You entered {lost || "nothing"}</span>}
    </label>
  );
}

export function EditDialog({ name, runs, onClose }: { name: string; runs: boolean; onClose: () => void }) {
  const path = pathOf("domains", name);
  const [seen, setSeen] = useState<{ tag: string; was: Draft }>();
  const [draft, setDraft] = useState<Draft>();
  const [lost, setLost] = useState<Draft>();

  async function load() {
    const { tag, value } = await getTagged<Setup>(path);
    const was = draftOf(value);
    setSeen({ tag, was });
    setDraft(was);
  }
  useEffect(() => void load().catch(onClose), [name]);
  if (!seen || !draft) return null;

  const line = commandsOf(name, seen.was, draft);
  const input = (key: keyof Draft, more = {}) => (
    <input
      name={key}
      value={draft[key]}
      onInput={(e) => setDraft({ ...draft, [key]: e.currentTarget.value })}
      {...more}
    />
  );
  const number = (key: keyof Draft, min: number, max?: number) =>
    input(key, { type: "number", required: true, min, max });
  const had = (key: keyof Draft) => (lost && lost[key] !== seen.was[key] ? lost[key] : undefined);
  const inputs = (fields: FormField[]) =>
    fields
      .filter(({ when }) => when?.(draft) ?? true)
      .map((field) => {
        const key = field.name as keyof Draft;
        const hint = had(key) === undefined ? field.hint : `You entered ${had(key) || "nothing"}`;
        return (
          <Input
            key={key}
            field={{ ...field, hint }}
            value={draft[key]}
            set={(value) => setDraft({ ...draft, [key]: value })}
          />
        );
      });

  async function submit(event: Event) {
    event.preventDefault();
    const sent = send(path, patchOf(seen!.was, draft!), "PATCH", { "If-Match": seen!.tag });
    const overtaken = await sent.then(
      () => false,
      (error) => error instanceof Problem && error.status === 412,
    );
    if (overtaken) {
      await load();
      setLost(draft);
    } else if (await act(`Edit ${name}`, line, () => sent)) {
      onClose();
    }
  }

  return (
    <Dialog wide title={`Edit ${name}`} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        {lost && (
          <p role="alert">Somebody else has changed this domain in the meantime. The form shows the current values.</p>
        )}
        <Field label="Memory (MiB)" lost={had("memory")}>
          {number("memory", 16)}
        </Field>
        <Field label="vCPUs" lost={had("vcpus")}>
          {number("vcpus", 1)}
        </Field>
        {inputs(maximumFields)}
        <Field label="Boot order" lost={had("boot")}>
          <select name="boot" value={draft.boot} onChange={(e) => setDraft({ ...draft, boot: e.currentTarget.value })}>
            {!ORDERS.some(([order]) => order === seen.was.boot) && (
              <option value={seen.was.boot}>{seen.was.boot || "Default"}</option>
            )}
            {ORDERS.map(([order, text]) => (
              <option value={order}>{text}</option>
            ))}
          </select>
        </Field>
        <Field label="Shared memory, for live updates" lost={had("liveUpdate")}>
          <select
            name="liveUpdate"
            value={draft.liveUpdate}
            onChange={(e) => setDraft({ ...draft, liveUpdate: e.currentTarget.value })}
          >
            <option value="default">As set for the cluster</option>
            <option value="on">On, from its next start or migration</option>
            <option value="off">Off</option>
          </select>
        </Field>
        {may("cluster") && (
          <Field label="Labels" lost={had("labels")}>
            {input("labels", { placeholder: "tier=db rack=1" })}
          </Field>
        )}
        <fieldset>
          <legend>High availability</legend>
          <Field label="After a host failure" lost={had("ha")}>
            <select name="ha" value={draft.ha} onChange={(e) => setDraft({ ...draft, ha: e.currentTarget.value })}>
              <option value="yes">Restart on another host</option>
              <option value="no">Stay down</option>
            </select>
          </Field>
          {may("limits") && (
            <>
              <Field label="Priority" lost={had("priority")}>
                {number("priority", 0, 255)}
              </Field>
              <Field label="Order" lost={had("order")}>
                {number("order", 0)}
              </Field>
            </>
          )}
          <Field label="Restarts" lost={had("restarts")}>
            {number("restarts", 0)}
          </Field>
        </fieldset>
        <details class="whole">
          <summary>Login and address, by cloud-init</summary>
          <div class="field-grid">
            <p class="muted">
              After a change, the guest sets itself up again at its next start, with new SSH host keys. Stored user-data
              and passwords are not shown; empty fields keep them.
            </p>
            {inputs(cloudInitFields)}
          </div>
        </details>
        {runs && (
          <p class="muted">Changes to memory, vCPUs, their maxima and boot order take effect at the next start.</p>
        )}
        {line && <Command text={line} />}
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary" disabled={!line}>
            Save
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}
