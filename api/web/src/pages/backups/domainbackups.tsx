// The backups of a domain: a calendar of the states to which it can be restored.
import { useEffect, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { follow, get, pathOf, post } from "../../api/api";
import { backupName } from "./backups";
import { BackupCells, States } from "../../components/calendar";
import { DialogButton } from "../../components/form";
import { bytes } from "../../components/format";
import { act, Button } from "../../components/parts";
import { NoRepository } from "./repositories";
import { RestoreDialog } from "./restore";
import { may, mayInAPool } from "../../api/rights";
import { running } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import { loaded, Loading, type Reply } from "../../components/loading";
import type { Backup, BackupsThere, Domain } from "../../api/types";

interface RowProps {
  domain: string;
  backup: Backup;
  latest: boolean;
  restore: (backup: Backup) => void;
  changed: () => void;
}

function Row({ domain, backup: listed, latest, restore, changed }: RowProps) {
  // The cluster records the result of a verification only after its answer, so a new list could still lack it.
  const [verified, setVerified] = useState<Pick<Backup, "damage">>();
  const backup = { ...listed, ...verified };
  const name = backupName(domain, backup);
  const path = pathOf("domains", domain, "backups", backup.repository, String(backup.time_ms));
  const verify = command("backup", "verify", name, "--repo", backup.repository);
  const size = backup.disks.reduce((sum, disk) => sum + disk.size_bytes, 0);
  return (
    <tr>
      <BackupCells backup={backup} latest={latest} />
      <td class="muted">{`${bytes(size)}, ${bytes(backup.stored_bytes)} new`}</td>
      <td class="actions">
        <Button
          offered={mayInAPool("create", "storage") || (may("create", { domain }) && mayInAPool("storage"))}
          command={command("restore", "--backup", name)}
          onClick={() => restore(backup)}
        >
          Restore…
        </Button>
        <Button
          kind="plain"
          command={verify}
          onClick={() =>
            act(`Verify ${name}`, verify, async () => {
              const { damage } = await follow<{ damage: string[] }>(`${path}/verify`);
              setVerified({ damage: damage.length > 0 ? `damaged: ${damage[0]}` : null });
              if (damage.length > 0) throw new Error(`${name} is damaged: ${damage.join("; ")}`);
            })
          }
        >
          Verify
        </Button>
        <DialogButton
          offered={may("storage", { domain })}
          plain
          danger
          label="Delete"
          title={`Delete ${name}`}
          text={() => "The domain can no longer be restored to this state. Other backups stay complete."}
          command={() => command("backup", "delete", name, "--repo", backup.repository)}
          run={() => post(path, {}, "DELETE").then(changed)}
        />
      </td>
    </tr>
  );
}

export function DomainBackups({ domain }: { domain: Domain }) {
  const [there, setThere] = useState<Reply<BackupsThere[]>>();
  const [restored, setRestored] = useState<Backup>();
  const [to, setTo] = useState("");
  const busy = running.value.find((task) => task.kind === "backup" && task.domain === domain.name);
  const path = pathOf("domains", domain.name, "backups");
  const read = () => void get<BackupsThere[]>(path).then(setThere, setThere);
  useEffect(read, [domain.name, busy?.id, domain.last_backup_ms]);

  if (!loaded(there)) return <Loading reply={there} text="Reading the repositories…" />;
  if (there.length === 0)
    return (
      <section class="panel backups" aria-label="Backups">
        <NoRepository onAdded={read} />
      </section>
    );
  const list = there.flatMap((one) => one.backups);
  const repository = to || (there.length > 1 ? there[0]!.repository : "");
  const create = command("backup", "create", domain.name, ...(repository ? ["--to", repository] : []));
  return (
    <section class="panel backups" aria-label="Backups">
      <div class="inline">
        {there.length > 1 && (
          <select aria-label="Repository" value={repository} onChange={(event) => setTo(event.currentTarget.value)}>
            {there.map((one) => (
              <option value={one.repository}>{one.repository}</option>
            ))}
          </select>
        )}
        <Button
          kind="primary"
          command={create}
          disabled={!!busy}
          onClick={() => act(`Back up ${domain.name}`, create, () => post(path, { repository }))}
        >
          Back up now
        </Button>
      </div>
      {busy && <TaskProgress key={busy.id} id={busy.id} />}
      {there
        .filter((one) => one.error)
        .map((one) => (
          <p class="refused" key={one.repository}>
            {one.repository}: {one.error}
          </p>
        ))}
      {list.length === 0 ? (
        there.every((one) => !one.error) && <p class="muted">No backups</p>
      ) : (
        <States
          key={domain.name}
          list={list}
          row={(backup, latest) => (
            <Row
              key={backup.repository + backup.time_ms}
              domain={domain.name}
              backup={backup}
              latest={latest}
              restore={setRestored}
              changed={read}
            />
          )}
        />
      )}
      {restored && (
        <RestoreDialog
          path={`${path}/${pathOf(restored.repository, String(restored.time_ms))}`}
          domain={domain.name}
          backup={restored}
          onClose={() => setRestored(undefined)}
        />
      )}
    </section>
  );
}
