// Drains hosts for maintenance, a single one or all in turn.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pathOf, post, Problem } from "../../api/api";
import { useAction } from "../../components/form";
import { count } from "../../components/format";
import { act, Button, Command, Dialog, Refusal, State } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, useResponse } from "../../api/store";
import { Selftest } from "./selftest";
import type { CtlPlanned, Host } from "../../api/types";

const setMode = (host: string, mode: string, more = {}) => post(pathOf("hosts", host, "mode"), { mode, ...more });

function Prediction({ plan }: { plan: CtlPlanned }) {
  const moves = plan.steps.filter((step) => step.action === "migrate");
  const ended = plan.steps.filter((step) => step.action !== "migrate");
  return (
    <>
      <p>
        {moves.length > 0
          ? `${count(moves.length, "domain")} will migrate while running.`
          : "No domain has to migrate."}
        {ended.length === 0 && plan.blocked.length === 0 && " No guest is stopped."}
      </p>
      <ul class="findings">
        {ended.map((step) => (
          <li key={step.domain}>
            <State state="warning" quiet />
            <span>
              <b>{step.domain}</b> will be {step.action === "save" ? "saved" : "shut down"}: {step.reason}
            </span>
          </li>
        ))}
        {plan.blocked.map((block) => (
          <li key={block.domain}>
            <State state="failed" quiet />
            <span>
              <b>{block.domain}</b> {block.why}
            </span>
          </li>
        ))}
      </ul>
    </>
  );
}

function DrainDialog({ host, onClose }: { host: string; onClose: () => void }) {
  const plan = useResponse(() => post<CtlPlanned>("cluster/plan", { query: "drain", name: host }), [host]);
  const line = command("host", "drain", host);
  return (
    <Dialog wide title={`Maintenance of ${host}`} onClose={onClose}>
      {!plan && <p class="muted">Planning the migrations…</p>}
      {plan instanceof Problem && <p class="refused">{plan.message}</p>}
      {plan && !(plan instanceof Problem) && <Prediction plan={plan} />}
      <Command text={line} />
      <footer>
        <Button onClick={onClose}>Cancel</Button>
        <Button
          kind="primary"
          disabled={!plan || plan instanceof Problem}
          onClick={() => {
            onClose();
            act(`Drain ${host}`, line, () => setMode(host, "draining", { drain: {} }));
          }}
        >
          Drain {host}
        </Button>
      </footer>
    </Dialog>
  );
}

function HostRow({ host, drain }: { host: Host; drain: () => void }) {
  const does = (text: string, verb: string, mode: string) => ({
    offered: may("hosts"),
    command: command("host", verb, host.name),
    onClick: () => act(text, command("host", verb, host.name), () => setMode(host.name, mode)),
  });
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
        {host.mode === "active" && <Button {...does(`Cordon ${host.name}`, "cordon", "cordoned")}>Cordon</Button>}
        {host.mode === "cordoned" && <Button {...does(`Uncordon ${host.name}`, "uncordon", "active")}>Uncordon</Button>}
        {["active", "cordoned"].includes(host.mode) && (
          <Button offered={may("hosts")} command={command("host", "drain", host.name)} onClick={drain}>
            Maintenance…
          </Button>
        )}
        {["draining", "maintenance"].includes(host.mode) && (
          <Button kind="primary" {...does(`End the maintenance of ${host.name}`, "return", "active")}>
            End maintenance
          </Button>
        )}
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
  const [drained, setDrained] = useState("");
  return (
    <>
      <header class="title">
        <h1>Maintenance</h1>
      </header>
      <section class="panel hosts" aria-label="Hosts">
        <table>
          <tbody>
            {hosts.value.map((host) => (
              <HostRow key={host.name} host={host} drain={() => setDrained(host.name)} />
            ))}
          </tbody>
        </table>
      </section>
      {may("hosts") && <Roll />}
      <Selftest />
      {drained && <DrainDialog host={drained} onClose={() => setDrained("")} />}
    </>
  );
}
