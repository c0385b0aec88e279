// The asynchronous replica of a domain: its state, and how to begin, promote and end it.
import { command } from "./actions";
import { awaited, post } from "../../api/api";
import { secondsOf, TIME_PATTERN, timeText } from "../backups/backups";
import { DialogButton } from "../../components/form";
import { clock } from "../../components/format";
import { Figure } from "./move";
import { ActionButton } from "../../components/parts";
import { lossText } from "../storage/replicas";
import { may } from "../../api/rights";
import { hosts, useList } from "../../api/store";
import { loaded } from "../../components/loading";
import type { Domain, Pool } from "../../api/types";

function SetReplication({ domain: { name, replica, host, last_host } }: { domain: Domain }) {
  const home = replica?.from || host || last_host;
  return (
    <DialogButton
      offered={may("storage")}
      label="Save"
      opener={replica ? "Change" : "Replicate"}
      title={`Replicate ${name}`}
      fields={[
        {
          name: "host",
          label: "To host",
          initial: replica?.host,
          options: hosts.value.filter((one) => one.name !== home).map((one) => [one.name]),
        },
        { name: "every", label: "Every", pattern: TIME_PATTERN, initial: replica ? timeText(replica.every_s) : "15m" },
        {
          name: "rpo",
          label: "The most that an automatic failover may lose (RPO); empty: no automatic failover",
          pattern: TIME_PATTERN,
          example: "30m",
          optional: true,
          initial: replica?.rpo_s ? timeText(replica.rpo_s) : "",
        },
      ]}
      command={({ host, every, rpo }) =>
        command("replication", "set", name, "--to", host!, "--every", every!, "--rpo", rpo || "0")
      }
      run={({ host, every, rpo }) =>
        post(
          awaited("domains", name, "replication"),
          { host, every_s: secondsOf(every!), rpo_s: rpo ? secondsOf(rpo) : 0 },
          "PUT",
        )
      }
    />
  );
}

export function Replication({ domain }: { domain: Domain }) {
  const { name, replica } = domain;
  const pools = useList<Pool>("pools");
  const isLocal = (name: string) =>
    loaded(pools) && pools.some((pool) => pool.name === name && !pool.shared && pool.replicas < 2);
  const written = (domain.spec?.disks ?? []).filter((disk) => !disk.cdrom && !disk.readonly);
  const possible = written.length > 0 && written.every((disk) => isLocal(disk.pool));
  const promote = awaited("domains", name, "replication", "promote");
  if (!replica && !possible) return null;
  return (
    <section class="panel" aria-label="Replication">
      <header class="title">
        <h2>Replication</h2>
        <div class="actions">
          <SetReplication domain={domain} />
          <ActionButton
            offered={may("cluster") && !!replica?.time_ms && !replica.promoted && domain.state !== "running"}
            title={`Promote the replica of ${name}`}
            command={command("replication", "promote", name)}
            run={() => post(promote)}
          >
            Promote…
          </ActionButton>
          <ActionButton
            offered={may("cluster") && !!replica?.promoted}
            title={`Undo the promotion of ${name}`}
            command={command("replication", "promote", name, "--undo")}
            run={() => post(promote, { undo: true })}
          >
            Undo promotion…
          </ActionButton>
          <DialogButton
            offered={may("storage") && !!replica}
            danger
            label="Delete"
            opener="Delete replica"
            title={`Delete the replica of ${name}`}
            text={() => `The domain is no longer replicated, and ${replica?.host} deletes its replica.`}
            command={() => command("replication", "delete", name)}
            run={() => post(awaited("domains", name, "replication"), {}, "DELETE")}
          />
        </div>
      </header>
      {replica ? (
        <dl class="figures">
          <Figure name="Disks" value={`on ${replica.from}`} />
          <Figure name="Replica" value={`on ${replica.host}, every ${timeText(replica.every_s)}`} />
          <Figure name="Last round" value={replica.time_ms ? clock(replica.time_ms) : "–"} />
          <Figure name="Automatic failover" value={replica.rpo_s ? `RPO ${timeText(replica.rpo_s)}` : "no"} />
        </dl>
      ) : (
        <p class="muted">Its disks are on one host only.</p>
      )}
      {replica?.promoted ? (
        <p>The replica was promoted. You can undo that until the domain runs.</p>
      ) : (
        replica && <p>A promotion would lose {lossText(replica, domain.host !== "")}.</p>
      )}
      {replica?.reason && <p class="refused">The last round has failed: {replica.reason}</p>}
    </section>
  );
}
