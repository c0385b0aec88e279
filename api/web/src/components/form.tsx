// A button that opens a dialog with a few fields, and carries out one action with their values.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Loading, type Reply } from "./loading";
import { act, Button, Command, Dialog, Refusal } from "./parts";
import "./form.css";

export type Values = Record<string, string>;

export interface Field {
  name: string;
  label: string;
  /** A checkbox has the value "on" or "". */
  type?: "number" | "checkbox" | "password" | "lines";
  /** Values and their texts. */
  options?: string[][];
  /** What the options are made of, if that has to be loaded. */
  source?: Reply<unknown>;
  initial?: string;
  example?: string;
  /** Shown below the field. */
  hint?: string;
  rows?: number;
  /** In a .field-grid it takes a whole row. */
  wide?: boolean;
  pattern?: string;
  optional?: boolean;
  /** Whether the field is needed with these values. */
  when?: (values: Values) => boolean;
}

export function Input({ field, value, set }: { field: Field; value: string; set: (value: string) => void }) {
  const { name, label, type, options } = field;
  if (type === "checkbox")
    return (
      <label class="check">
        <input type={type} name={name} checked={!!value} onChange={(e) => set(e.currentTarget.checked ? "on" : "")} />
        {label}
      </label>
    );
  return (
    <label class={field.wide || type === "lines" ? "whole" : undefined}>
      {label}
      {options ? (
        <select name={name} value={value} required={!field.optional} onChange={(e) => set(e.currentTarget.value)}>
          {options.map(([option, text]) => (
            <option value={option}>{text ?? option}</option>
          ))}
        </select>
      ) : type === "lines" ? (
        <textarea
          name={name}
          rows={field.rows ?? 6}
          placeholder={field.example}
          required={!field.optional}
          value={value}
          onInput={(e) => set(e.currentTarget.value)}
        />
      ) : (
        <input
          name={name}
          {...(type === "number" ? { type, min: 1 } : type === "password" ? { type } : {})}
          autocomplete={type === "password" ? "new-password" : "off"}
          placeholder={field.example}
          pattern={field.pattern}
          required={!field.optional}
          value={value}
          onInput={(e) => set(e.currentTarget.value)}
        />
      )}
      {field.hint && <span class="hint">{field.hint}</span>}
      {"source" in field && <Loading reply={field.source} />}
    </label>
  );
}

/** For domains and hosts. */
export const labelsField: Field = {
  name: "labels",
  label: "Labels to set; KEY= removes one",
  example: "tier=db rack=",
};

/** Returns the values of the fields, and their inputs. */
export function useFields(fields: Field[]): [Values, ComponentChildren] {
  const [typed, setTyped] = useState<Values>({});
  const values = Object.fromEntries(
    fields.map((field) => [field.name, typed[field.name] ?? field.initial ?? field.options?.[0]?.[0] ?? ""]),
  );
  const inputs = fields
    .filter((field) => field.when?.(values) ?? true)
    .map((field) => (
      <Input
        key={field.name}
        field={field}
        value={values[field.name]!}
        set={(value) => setTyped({ ...typed, [field.name]: value })}
      />
    ));
  return [values, inputs];
}

/** Carries out the action of a dialog. `onDone` is only called while the dialog is open: another one may be by then. */
export function useAction(onDone: () => void) {
  const [state, setState] = useState({ busy: false, refusal: "" });
  const open = useRef(true);
  useLayoutEffect(() => () => void (open.current = false), []); // useEffect cleans up only after the next paint

  async function perform(title: string, command: string, run: () => Promise<unknown>) {
    let refusal = "";
    setState({ busy: true, refusal });
    const done = await act(title, command, () =>
      run().catch((error) => {
        refusal = error.message;
        throw error;
      }),
    );
    setState({ busy: false, refusal });
    if (done && open.current) onDone();
  }

  return { ...state, perform };
}

export interface DialogButtonProps {
  /** Of the button that confirms; the one that opens the dialog has `opener`, or this with dots. */
  label: string;
  opener?: string;
  /** As for a Button. */
  offered?: boolean;
  title: string;
  text?: (values: Values) => string;
  fields?: Field[];
  danger?: boolean;
  plain?: boolean;
  command: (values: Values) => string;
  run: (values: Values) => Promise<unknown>;
}

export function ActionDialog({
  label,
  title,
  text,
  fields = [],
  danger,
  command,
  run,
  onClose,
}: DialogButtonProps & Closes) {
  const [values, inputs] = useFields(fields);
  const { busy, refusal, perform } = useAction(onClose);

  function submit(event: Event) {
    event.preventDefault();
    perform(title, command(values), () => run(values));
  }

  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        {text && <p>{text(values)}</p>}
        {inputs}
        <Refusal text={refusal} />
        <Command text={command(values)} />
        <footer>
          <Button onClick={onClose}>{busy ? "Close" : "Cancel"}</Button>
          <Button type="submit" kind={danger ? "danger" : "primary"} disabled={busy}>
            {label}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

interface Closes {
  onClose: () => void;
}

export function DialogButton(props: DialogButtonProps) {
  const [open, setOpen] = useState(false);
  if (props.offered === false) return null;
  return (
    <>
      <Button
        kind={props.plain ? "plain" : undefined}
        title={props.title}
        command={props.fields ? undefined : props.command({})}
        onClick={() => setOpen(true)}
      >
        {props.opener ?? props.label}…
      </Button>
      {open && <ActionDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}
