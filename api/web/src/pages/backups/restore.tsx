// Restores a backup, in place or as a new domain: the form, then the progress.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { may } from "../../api/rights";
import { awaited, get, pageOf, pathOf, post, Problem } from "../../api/api";
import { backupName, newestFirst, originText, restoreCommand, restoreOf, type RestoreDraft } from "./backups";
import { BackupCells, States } from "../../components/calendar";
import { bytes, clock } from "../../components/format";
import { Button, Command, Dialog, Refusal, State } from "../../components/parts";
import { domainByName, domains, useResponse, useList } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import { loaded, Loading } from "../../components/loading";
import type { Backup, Pool } from "../../api/types";

interface RestoreProps {
  /** The path of the backup in the API. */
  path: string;
  domain: string;
  backup: Backup;
  /** Whether the domain was deleted, so that it is created again. */
  deleted?: boolean;
  onClose: () => void;
}

const EFFECTS = {
  inPlace:
    "The domain keeps its configuration, labels and rules. It gets the restored disks when they are complete; " +
    "its present volumes are kept.",
  deleted: "The domain gets its old UUID and MAC addresses.",
  beside: "The new domain gets its own UUID and MAC addresses.",
};

function Check(props: { name: string; checked: boolean; set: (checked: boolean) => void; children: string }) {
  return (
    <label class="check">
      <input
        type="checkbox"
        name={props.name}
        checked={props.checked}
        onChange={(event) => props.set(event.currentTarget.checked)}
      />
      {props.children}
    </label>
  );
}

export function RestoreDialog({ path, domain, backup, deleted, onClose }: RestoreProps) {
  const pools = useList<Pool>("pools");
  const [beside, setBeside] = useState(false);
  const [powerOff, setPowerOff] = useState(false);
  const [typed, setTyped] = useState<RestoreDraft>({
    ...{ as: `${domain}-restored`, pool: "", omitted: [] },
    ...{ start: false, live: false, skip_damaged: false },
  });
  const [begun, setBegun] = useState<{ task: number; warnings?: string[] }>();
  const [state, setState] = useState({ busy: false, refused: "" });
  const draft = { ...typed, as: beside ? typed.as : "" };
  const request = restoreOf(backup, draft);
  const set = (change: Partial<RestoreDraft>) => setTyped({ ...typed, ...change });
  const mustStop = !deleted && !beside && !!domainByName.value.get(domain)?.host;
  const check = (name: "start" | "live" | "skip_damaged", label: string) => (
    <Check name={name} checked={draft[name]} set={(checked) => set({ [name]: checked })}>
      {label}
    </Check>
  );

  async function submit(event: Event) {
    event.preventDefault();
    setState({ busy: true, refused: "" });
    try {
      if (mustStop && powerOff) await post(awaited("domains", domain, "destroy"));
      setBegun(await post<typeof begun>(`${path}/restore`, request));
    } catch (problem) {
      setState({ busy: false, refused: (problem as Problem).message });
    }
  }

  const title = `Restore ${domain} as of ${clock(backup.time_ms)}`;
  if (begun)
    return (
      <Dialog title={title} onClose={onClose}>
        <TaskProgress
          id={begun.task}
          done="The domain is restored."
          meanwhile="You can close this window; the restore continues. The page Tasks keeps its notes."
        />
        {begun.warnings?.map((text) => (
          <p key={text} data-warning>
            <State state="warning" quiet /> {text}
          </p>
        ))}
        <footer>
          <a class="button" href={pageOf(draft.as || domain)}>
            Show domain
          </a>
        </footer>
      </Dialog>
    );
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        <fieldset class="choice">
          <legend class="hidden">Where to restore it</legend>
          {[false, true].map((choice) => (
            <label>
              <input
                type="radio"
                name="where"
                value={choice ? "beside" : "own"}
                checked={beside === choice}
                onChange={() => setBeside(choice)}
              />
              {choice ? "As a new domain" : deleted ? "Under its old name" : "In place"}
            </label>
          ))}
        </fieldset>
        <p class="muted">{EFFECTS[beside ? "beside" : deleted ? "deleted" : "inPlace"]}</p>
        {mustStop && (
          <p data-warning>
            <State state="warning" quiet /> {domain} is not stopped: stop it first, or restore it as a new domain.
          </p>
        )}
        {mustStop && may("operate", { domain }) && (
          <Check name="power_off" checked={powerOff} set={setPowerOff}>
            Power it off for the restore; unwritten data in the guest are lost
          </Check>
        )}
        {beside && (
          <label>
            Name of the new domain
            <input name="as" value={typed.as} required onInput={(event) => set({ as: event.currentTarget.value })} />
          </label>
        )}
        <label>
          Pool for its disks
          <select name="pool" value={draft.pool} onChange={(event) => set({ pool: event.currentTarget.value })}>
            <option value="">The original pools</option>
            {loaded(pools) && pools.map((one) => <option value={one.name}>{one.name}</option>)}
          </select>
          <Loading reply={pools} />
        </label>
        {backup.disks.length > 1 &&
          backup.disks.map(({ vdev, size_bytes }) => (
            <Check
              key={vdev}
              name={`disk-${vdev}`}
              checked={!draft.omitted.includes(vdev)}
              set={(on) =>
                set({ omitted: on ? draft.omitted.filter((one) => one !== vdev) : [...draft.omitted, vdev] })
              }
            >
              {`Restore disk ${vdev} (${bytes(size_bytes)})`}
            </Check>
          ))}
        {backup.damage && <p class="refused">{backup.damage}</p>}
        {check("skip_damaged", "If parts of the backup are damaged, write zeros there and list them")}
        {check("start", "Start the domain when its disks are complete")}
        {check("live", "Start it at once, and restore its disks while it runs")}
        <Refusal text={request ? state.refused : "Select at least one disk."} />
        <Command
          text={
            (mustStop && powerOff ? `${command("destroy", domain)} && ` : "") + restoreCommand(domain, backup, draft)
          }
        />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary" disabled={state.busy || !request}>
            Restore
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

/** The backups of domains that no longer exist: first the domain, then the state. */
export function DeletedDomains({ repository, onClose }: { repository: string; onClose: () => void }) {
  const [domain, setDomain] = useState("");
  const [chosen, setChosen] = useState<Backup>();
  const path = pathOf("repositories", repository, "backups");
  const list = useResponse(() => get<Backup[]>(path), [path]);
  if (chosen)
    return (
      <RestoreDialog
        deleted
        path={`${path}/${pathOf(chosen.domain_uuid, String(chosen.time_ms))}`}
        domain={chosen.domain_name}
        backup={chosen}
        onClose={onClose}
      />
    );
  const known = new Set(domains.value.map((one) => one.uuid));
  const deleted = (list instanceof Error ? [] : (list ?? [])).filter((backup) => !known.has(backup.domain_uuid));
  const newest = new Map<string, Backup>();
  for (const backup of newestFirst(deleted))
    if (!newest.has(backup.domain_uuid)) newest.set(backup.domain_uuid, backup);
  const action = (backup: Backup, choose: () => void) => (
    <td class="actions">
      <Button command={command("restore", "--backup", backupName(backup.domain_name, backup))} onClick={choose}>
        Restore…
      </Button>
    </td>
  );
  return (
    <Dialog
      wide
      title={domain ? `Restore ${newest.get(domain)!.domain_name}` : `Deleted domains in ${repository}`}
      onClose={onClose}
    >
      <Loading reply={list} text="Reading the repository…" />
      {Array.isArray(list) && newest.size === 0 && <p>All domains with backups still exist.</p>}
      {domain ? (
        <States
          list={deleted.filter((backup) => backup.domain_uuid === domain)}
          row={(backup, latest) => (
            <tr key={backup.time_ms}>
              <BackupCells backup={backup} latest={latest} />
              {action(backup, () => setChosen(backup))}
            </tr>
          )}
        />
      ) : (
        <table>
          <tbody>
            {[...newest.values()].map((backup) => (
              <tr key={backup.domain_uuid}>
                <th scope="row">{backup.domain_name || backup.domain_uuid}</th>
                <td class="muted">{clock(backup.time_ms)}</td>
                <td>{originText(backup)}</td>
                {action(backup, () => setDomain(backup.domain_uuid))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Dialog>
  );
}
