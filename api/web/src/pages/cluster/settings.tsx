// The settings of the cluster by group, and its file.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { saveFile } from "../../api/api";
import { DialogButton } from "../../components/form";
import { loaded, Loading } from "../../components/loading";
import { may } from "../../api/rights";
import { ClusterFile } from "./clusterfile";
import { SettingsForm, useSettings } from "./settingsform";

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

function BugReport() {
  return (
    <DialogButton
      offered={may("cluster")}
      label="Download"
      opener="Bug report"
      title="Collect logs for a bug report"
      text={() =>
        "The file has the last day's logs and the state of all hosts, with names and addresses, but without " +
        "passwords and keys. Its missing.txt names what could not be collected. This can take a few minutes."
      }
      fields={[]}
      command={() => command("report")}
      run={() => saveFile("cluster/report", {}, "gantry-report.tar.gz")}
    />
  );
}

function Groups() {
  const [search, setSearch] = useState("");
  const settings = useSettings();
  if (!loaded(settings)) return <Loading reply={settings} />;
  const found = settings.filter(({ name, group, title, help }) =>
    `${name} ${group} ${title} ${help}`.toLowerCase().includes(search.trim().toLowerCase()),
  );
  return (
    <>
      <input
        type="search"
        name="setting"
        aria-label="Find a setting"
        placeholder="Find a setting"
        value={search}
        onInput={(e) => setSearch(e.currentTarget.value)}
      />
      {[...new Set(found.map(({ group }) => group))].map((group) => (
        <SettingsForm key={group} title={group} settings={found.filter((one) => one.group === group)} />
      ))}
      {found.length === 0 && <p class="empty">No setting matches.</p>}
    </>
  );
}

export function SettingsPage({ find }: { find?: string }) {
  const file = find === "file";
  return (
    <>
      <header class="title">
        <h1>Settings</h1>
        <div class="actions">
          <BugReport />
          <ClusterBackup />
        </div>
      </header>
      <nav class="tabs" aria-label="Views of the settings">
        <a href="#/settings" aria-current={file ? undefined : "page"}>
          All settings
        </a>
        <a href="#/settings/file" aria-current={file ? "page" : undefined}>
          Cluster file
        </a>
      </nav>
      {file ? <ClusterFile /> : <Groups />}
    </>
  );
}
