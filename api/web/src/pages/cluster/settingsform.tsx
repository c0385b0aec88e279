// A form for settings of the cluster. The server describes them, so a new one needs no change here.
import { useState } from "preact/hooks";
import { post } from "../../api/api";
import { may } from "../../api/rights";
import { reload, useList } from "../../api/store";
import type { SettingDescription } from "../../api/types";
import { useAction, type Values } from "../../components/form";
import { sentence } from "../../components/format";
import { Button, Refusal } from "../../components/parts";
import { command } from "../domains/actions";
import "./settings.css";

const PATH = "cluster/settings";

export const useSettings = () => useList<SettingDescription>(PATH);

/** Changes only these, so that it undoes nothing that others have changed meanwhile. */
export const saveSettings = (values: Values) => post("cluster", values, "PATCH").then(() => reload(PATH));

function Setting({ setting, value, set }: { setting: SettingDescription; value: string; set: (to: string) => void }) {
  const { name, title, type, choices, allowed, help, default_value } = setting;
  const id = `setting-${name}`;
  const field = { id, name, value, "aria-describedby": `${id}-help` };
  const editable = may("cluster") && (name !== "require-mfa" || may("access"));
  return (
    <div class="setting" data-setting={name}>
      <label for={id}>
        <b>{title}</b>
        <code>{name}</code>
      </label>
      <div>
        {!editable ? (
          <output id={id}>{value || "not set"}</output>
        ) : type === "choice" ? (
          <select {...field} onChange={(e) => set(e.currentTarget.value)}>
            {choices.map((choice) => (
              <option value={choice}>{choice}</option>
            ))}
          </select>
        ) : (
          <input {...field} autocomplete="off" spellcheck={false} onInput={(e) => set(e.currentTarget.value)} />
        )}
        <Button offered={editable && value !== default_value} kind="plain" onClick={() => set(default_value)}>
          Reset to default<span class="hidden">: {title}</span>
        </Button>
      </div>
      <p class="muted" id={`${id}-help`}>
        {sentence(help)} {type !== "choice" && sentence(allowed)} {default_value && `Default: ${default_value}.`}
      </p>
    </div>
  );
}

export function SettingsForm({ title, settings }: { title: string; settings: SettingDescription[] }) {
  const [typed, setTyped] = useState<Values>({});
  const { busy, refusal, perform } = useAction(() => setTyped({}));
  const changes = settings
    .filter(({ name, value }) => (typed[name] ?? value) !== value)
    .map(({ name }) => [name, typed[name]!.trim()]);
  const line = command("cluster", "set", ...changes.map((pair) => pair.join("=")));

  function submit(event: Event) {
    event.preventDefault();
    perform("Save the settings", line, () => saveSettings(Object.fromEntries(changes)));
  }

  return (
    <form class="panel settings" aria-label={title} onSubmit={submit}>
      <h2>{title}</h2>
      {settings.map((one) => (
        <Setting
          key={one.name}
          setting={one}
          value={typed[one.name] ?? one.value}
          set={(value) => setTyped({ ...typed, [one.name]: value })}
        />
      ))}
      {changes.length > 0 && (
        <footer class="actions">
          <Button type="submit" kind="primary" command={line} disabled={busy}>
            Save
          </Button>
          <Button onClick={() => setTyped({})}>Discard</Button>
          <Refusal text={refusal} />
        </footer>
      )}
    </form>
  );
}
