// The settings of the cluster. The server names and describes them, so a new one needs no change here.
import { useEffect, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { get, post, saveFile } from "../../api/api";
import { DialogButton } from "../../components/form";
import { Table } from "../../components/parts";
import { may } from "../../api/rights";
import { events, useResponse } from "../../api/store";
import type { ClusterStatus } from "../../api/types";

/** Returns the settings, and a function that reads them again. */
export function useSettings(): [ClusterStatus["settings"], () => void] {
  const [settings, setSettings] = useState({});
  const read = () =>
    void get<ClusterStatus>("cluster").then(
      (status) => setSettings(status.settings),
      () => {},
    );
  useEffect(read, [events.value]);
  return [settings, read];
}

async function descriptions(): Promise<Record<string, { description?: string }>> {
  const { paths } = await get<any>("openapi.json");
  return paths["/cluster"].patch.requestBody.content["application/json"].schema.properties;
}

function ClusterBackup() {
  return (
    <DialogButton
      offered={may("access")}
      label="Download"
      opener="Back up the cluster"
      title="Back up the cluster's state"
      text={() => "The file has all settings, keys and passwords, but no disks. A restore needs its passphrase."}
      fields={[
        { name: "passphrase", label: "Passphrase, at least 12 characters", type: "password" },
        { name: "again", label: "The same again", type: "password" },
      ]}
      command={() => command("cluster", "backup", "cluster.backup")}
      run={async ({ passphrase, again }) => {
        if (passphrase !== again) throw new Error("The passphrases differ.");
        await saveFile("cluster/backup", { passphrase }, "cluster.backup");
      }}
    />
  );
}

export function SettingsPage() {
  const [settings, read] = useSettings();
  const described = useResponse(descriptions, []);
  const help = (key: string) => (described instanceof Error ? "" : (described?.[key]?.description ?? ""));
  return (
    <>
      <header class="title">
        <h1>Settings</h1>
        <div class="actions">
          <ClusterBackup />
        </div>
      </header>
      <section class="panel" aria-label="Settings">
        <Table columns={["Setting", "Value", "Meaning", ""]}>
          {Object.keys(settings).map((key) => (
            <tr key={key} data-setting={key}>
              <th scope="row">{key}</th>
              <td>{settings[key]}</td>
              <td class="muted">{help(key)}</td>
              <td class="actions">
                <DialogButton
                  offered={may("cluster") && (key !== "require-mfa" || may("access"))}
                  plain
                  label="Change"
                  title={`Change ${key}`}
                  text={() => help(key)}
                  fields={[{ name: "value", label: "Value", initial: settings[key], optional: true }]}
                  command={({ value }) => command("cluster", "set", `${key}=${value}`)}
                  run={({ value }) => post("cluster", { [key]: value }, "PATCH").then(read)}
                />
              </td>
            </tr>
          ))}
        </Table>
      </section>
    </>
  );
}
