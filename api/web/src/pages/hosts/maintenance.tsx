// Drains hosts for maintenance, a single one or all in turn.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { post, Problem } from "../../api/api";
import { useAction } from "../../components/form";
import { count } from "../../components/format";
import { act, Button, Command, Dialog, Refusal, State } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, useResponse } from "../../api/store";
import { ModeButtons } from "./hostactions";
import { Selftest } from "./selftest";
import type { CtlPlanned, Host } from "../../api/types";

function HostRow({ host }: { host: Host }) {
  const status = host.state === "online" ? host.mode : host.state;
  return (
    <tr>
      <th scope="row">{host.name}</th>
      <td>
        <State state={status} />
      </td>
      <td>{count(host.domains, "domain")}</td>
      <td class="muted">{host.state === "online" ? host.mode_reason : host.reason}</td>
      <td class="actions">
        <ModeButtons host={host} />
      </td>
    </tr>
  );
}

/** Checks a roll with live updates, and returns how it would update each domain. */
async function planLiveUpdates() {
  const updates: CtlPlanned["updates"] = [];
  await post("cluster/roll", { live_update: true, dry_run: true });
  for (const { name } of hosts.value)
    updates.push(...(await post<CtlPlanned>("cluster/plan", { query: "live_update_roll", name })).updates);
  return updates;
}

const UPDATE_TEXTS: Record<string, string> = {
  migration: "will migrate away and back",
  busy: "will be waited for",
  impossible: "will keep its QEMU",
};

function LiveUpdateDialog({ onClose }: { onClose: () => void }) {
  const plan = useResponse(planLiveUpdates, []);
  const updates = plan instanceof Error ? undefined : plan;
  const others = updates?.filter((update) => update.method !== "in_place") ?? [];
  const line = command("cluster", "roll", "--live-update");
  const { busy, refusal, perform } = useAction(onClose);
  return (
    <Dialog wide title="Update QEMU on all hosts" onClose={onClose}>
      <p>Each host in turn runs its maintenance steps without a drain. Then its domains get the installed QEMU.</p>
      {updates && <p role="status">{count(updates.length - others.length, "domain")} will be updated in place.</p>}
      <ul class="findings">
        {others.map(({ domain, method, reason }) => (
          <li key={domain}>
            <State state={method === "impossible" ? "failed" : "warning"} quiet />
            <span>
              <b>{domain}</b> {UPDATE_TEXTS[method]}: {reason}
            </span>
          </li>
        ))}
      </ul>
      <Refusal text={plan instanceof Error ? plan.message : refusal} />
      <Command text={line} />
      <footer>
        <Button onClick={onClose}>Cancel</Button>
        <Button
          kind="primary"
          disabled={!updates || busy}
          onClick={() => perform("Start the live updates", line, () => post("cluster/roll", { live_update: true }))}
        >
          Start
        </Button>
      </footer>
    </Dialog>
  );
}

function Roll() {
  const [checked, setChecked] = useState<"asking" | "free" | Problem>();
  const [updating, setUpdating] = useState(false);
  const line = command("cluster", "roll");

  async function check() {
    setChecked("asking");
    try {
      await post("cluster/roll", { dry_run: true });
      setChecked("free");
    } catch (problem) {
      setChecked(problem as Problem);
    }
  }

  return (
    <section class="panel" aria-label="Rolling maintenance">
      <h2>Rolling maintenance</h2>
      <p class="muted">
        All hosts are drained and maintained one after another, and get their domains back. No guest is stopped.
      </p>
      {checked instanceof Problem && <p class="refused">{checked.message}</p>}
      {checked === "free" && (
        <p role="status">
          <State state="ok" quiet /> No obstacles: every domain can migrate.
        </p>
      )}
      <div class="actions">
        <Button command={`${line} --dry-run`} disabled={checked === "asking"} onClick={check}>
          Check
        </Button>
        <Button
          kind="primary"
          command={line}
          disabled={checked !== "free"}
          onClick={() => act("Start the rolling maintenance", line, () => post("cluster/roll"))}
        >
          Start
        </Button>
        <Button command={`${line} --live-update`} onClick={() => setUpdating(true)}>
          Update QEMU without a drain…
        </Button>
      </div>
      {updating && <LiveUpdateDialog onClose={() => setUpdating(false)} />}
    </section>
  );
}

export function MaintenancePage() {
  return (
    <>
      <header class="title">
        <h1>Maintenance</h1>
      </header>
      <section class="panel hosts" aria-label="Hosts">
        <table>
          <tbody>
            {hosts.value.map((host) => (
              <HostRow key={host.name} host={host} />
            ))}
          </tbody>
        </table>
      </section>
      {may("hosts") && <Roll />}
      <Selftest />
    </>
  );
}
