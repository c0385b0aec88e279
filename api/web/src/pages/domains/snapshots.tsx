// Creates, reverts to and deletes a domain's snapshots.
import { useState } from "preact/hooks";
import { command } from "./actions";
import { awaited, post } from "../../api/api";
import { DialogButton } from "../../components/form";
import { clock } from "../../components/format";
import { act, Button } from "../../components/parts";
import { may } from "../../api/rights";
import type { Snapshot } from "../../api/types";

export function Snapshots({ domain, runs, list }: { domain: string; runs: boolean; list: Snapshot[] }) {
  const [name, setName] = useState("");
  const [memory, setMemory] = useState(false);
  const line = command("snapshot", "create", domain, name || "NAME", ...(runs && memory ? ["--memory"] : []));
  const path = (...more: string[]) => awaited("domains", domain, "snapshots", ...more);
  const offered = may("snapshot", { domain });

  async function create(event: Event) {
    event.preventDefault();
    const done = await act(`Create snapshot ${name} of ${domain}`, line, () =>
      post(path(), { name, memory: runs && memory }),
    );
    if (done) setName("");
  }

  return (
    <section class="panel" aria-label="Snapshots">
      <header class="title">
        <h2>Snapshots</h2>
      </header>
      <table class="rows">
        <tbody>
          {list.map((snapshot) => (
            <tr key={snapshot.name}>
              <th scope="row">{snapshot.name}</th>
              <td class="muted">
                {snapshot.state !== "ready" ? snapshot.state : snapshot.memory ? "disks and memory" : "disks"}
              </td>
              <td class="muted">{clock(snapshot.created_ms)}</td>
              <td class="actions">
                <DialogButton
                  offered={offered}
                  plain
                  danger
                  label="Revert"
                  title={`Revert ${domain} to ${snapshot.name}`}
                  text={() => "All later changes to its disks are lost."}
                  command={() => command("snapshot", "revert", domain, snapshot.name)}
                  run={() => post(path(snapshot.name, "revert"))}
                />
                <DialogButton
                  offered={offered}
                  plain
                  danger
                  label="Delete"
                  title={`Delete snapshot ${snapshot.name} of ${domain}`}
                  text={() => "The domain can no longer be reverted to this state. Its current data stay."}
                  command={() => command("snapshot", "delete", domain, snapshot.name)}
                  run={() => post(path(snapshot.name), {}, "DELETE")}
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {!offered && list.length === 0 && <p class="muted">None</p>}
      {offered && (
        <form class="inline" onSubmit={create}>
          <input
            aria-label="Name of the new snapshot"
            placeholder="before-upgrade"
            value={name}
            required
            onInput={(event) => setName(event.currentTarget.value)}
          />
          {runs && (
            <label class="check">
              <input type="checkbox" checked={memory} onChange={(event) => setMemory(event.currentTarget.checked)} />
              Memory
            </label>
          )}
          <Button type="submit" command={line}>
            Create snapshot
          </Button>
        </form>
      )}
    </section>
  );
}
