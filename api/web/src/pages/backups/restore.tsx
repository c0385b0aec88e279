// Restores a backup as a domain: the form, then the progress.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { get, pageOf, pathOf, post, Problem } from "../../api/api";
import { backupName } from "./backups";
import { States } from "../../components/calendar";
import { clock } from "../../components/format";
import { Button, Command, Dialog, Refusal, State } from "../../components/parts";
import { domains, useResponse, useList } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import type { Backup, Pool } from "../../api/types";

interface RestoreProps {
  /** The path of the backup in the API. */
  path: string;
  domain: string;
  backup: Backup;
  /** Whether the domain was deleted, so that it can be restored under its old name. */
  deleted?: boolean;
  onClose: () => void;
}

export function RestoreDialog({ path, domain, backup, deleted, onClose }: RestoreProps) {
  const [name, setName] = useState(deleted ? "" : `${domain}-restored`);
  const pools = useList<Pool>("pools");
  const [pool, setPool] = useState("");
  const [start, setStart] = useState(false);
  const [live, setLive] = useState(false);
  const [task, setTask] = useState(0);
  const [warnings, setWarnings] = useState<string[]>([]);
  const [refused, setRefused] = useState("");
  const line = command(
    ...["restore", "--backup", backupName(domain, backup), "--repo", backup.repository],
    ...(name ? ["--as", name] : []),
    ...(pool ? ["--pool", pool] : []),
    ...(live ? ["--live"] : start ? ["--start"] : []),
  );

  async function submit(event: Event) {
    event.preventDefault();
    setRefused("");
    try {
      const made = await post<{ task: number; warnings?: string[] }>(`${path}/restore`, {
        as: name,
        pool,
        start,
        live,
      });
      setWarnings(made.warnings ?? []);
      setTask(made.task);
    } catch (problem) {
      setRefused((problem as Problem).message);
    }
  }

  const title = `Restore ${domain} as of ${clock(backup.time_ms)}`;
  if (task)
    return (
      <Dialog title={title} onClose={onClose}>
        <TaskProgress id={task} done="The domain is restored." />
        {warnings.map((text) => (
          <p key={text} data-warning>
            <State state="warning" quiet /> {text}
          </p>
        ))}
        <p class="muted">You can close this window; the restore continues.</p>
        <footer>
          <a class="button" href={pageOf(name || domain)}>
            Show domain
          </a>
        </footer>
      </Dialog>
    );
  return (
    <Dialog title={title} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label>
          Name of the new domain
          <input
            name="as"
            value={name}
            required={!deleted}
            placeholder={domain}
            onInput={(event) => setName(event.currentTarget.value)}
          />
        </label>
        <label>
          Pool for its disks
          <select name="pool" value={pool} onChange={(event) => setPool(event.currentTarget.value)}>
            <option value="">The original pools</option>
            {pools.map((one) => (
              <option value={one.name}>{one.name}</option>
            ))}
          </select>
        </label>
        <label class="check">
          <input
            type="checkbox"
            name="start"
            checked={start}
            onChange={(event) => setStart(event.currentTarget.checked)}
          />
          Start the domain when its disks are complete
        </label>
        <label class="check">
          <input
            type="checkbox"
            name="live"
            checked={live}
            onChange={(event) => setLive(event.currentTarget.checked)}
          />
          Start it at once, and restore its disks while it runs
        </label>
        <p class="muted">
          {deleted && !name
            ? "The domain gets its old UUID and MAC addresses."
            : "The new domain gets its own UUID and MAC addresses."}
        </p>
        <Refusal text={refused} />
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary">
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
  for (const backup of deleted)
    if (backup.time_ms > (newest.get(backup.domain_uuid)?.time_ms ?? 0)) newest.set(backup.domain_uuid, backup);
  const row = (backup: Backup, text: string, choose: () => void) => (
    <tr key={backup.domain_uuid + backup.time_ms}>
      <th scope="row">{text}</th>
      <td class="muted">{domain ? (backup.damage ?? "") : clock(backup.time_ms)}</td>
      <td class="muted">{backup.cluster_name && `cluster ${backup.cluster_name}`}</td>
      <td class="actions">
        <Button
          disabled={!!domain && !!backup.damage}
          command={command("restore", "--backup", backupName(backup.domain_name, backup))}
          onClick={choose}
        >
          Restore…
        </Button>
      </td>
    </tr>
  );
  return (
    <Dialog
      wide
      title={domain ? `Restore ${newest.get(domain)!.domain_name}` : `Deleted domains in ${repository}`}
      onClose={onClose}
    >
      {!list && <p class="muted">Reading the repository…</p>}
      {list instanceof Error && <p class="refused">{list.message}</p>}
      {Array.isArray(list) && newest.size === 0 && <p>All domains with backups still exist.</p>}
      {domain ? (
        <States
          list={deleted.filter((backup) => backup.domain_uuid === domain)}
          row={(backup) => row(backup, clock(backup.time_ms), () => setChosen(backup))}
        />
      ) : (
        <table>
          <tbody>
            {[...newest.values()].map((backup) => row(backup, backup.domain_name, () => setDomain(backup.domain_uuid)))}
          </tbody>
        </table>
      )}
    </Dialog>
  );
}
