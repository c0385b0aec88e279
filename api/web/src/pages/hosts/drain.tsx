// The dialog that drains a host, and shows first what would happen to its domains.
import { useState } from "preact/hooks";
import { pathOf, post, Problem } from "../../api/api";
import { useResponse } from "../../api/store";
import type { CtlPlanned } from "../../api/types";
import { count } from "../../components/format";
import { act, Button, Command, Dialog, State } from "../../components/parts";
import { command } from "../domains/actions";

export const setMode = (host: string, mode: string, more = {}) =>
  post(pathOf("hosts", host, "mode"), { mode, ...more });

function Prediction({ plan }: { plan: CtlPlanned }) {
  const moves = plan.steps.filter((step) => step.action === "migrate");
  const ended = plan.steps.filter((step) => step.action !== "migrate");
  const staying = plan.blocked.filter((block) => !ended.some((step) => step.domain === block.domain));
  return (
    <>
      <p>
        {moves.length > 0
          ? `${count(moves.length, "domain")} will migrate while running.`
          : "No domain has to migrate."}
        {ended.length === 0 && " No guest is stopped."}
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
        {staying.map((block) => (
          <li key={block.domain}>
            <State state="failed" quiet />
            <span>
              <b>{block.domain}</b> cannot migrate and keeps running: {block.why}
            </span>
          </li>
        ))}
      </ul>
    </>
  );
}

export function DrainDialog({ host, onClose }: { host: string; onClose: () => void }) {
  const [mayStop, setMayStop] = useState(false);
  const drain = { may_stop: mayStop };
  const plan = useResponse(
    () =>
      post<CtlPlanned>(
        "cluster/plan",
        mayStop ? { query: "mode", name: host, mode: "draining", drain } : { query: "drain", name: host },
      ),
    [host, mayStop],
  );
  const blocked = plan && !(plan instanceof Problem) && plan.blocked.length > 0;
  const line = command("host", "drain", host, ...(mayStop ? ["--may-stop"] : []));
  return (
    <Dialog wide title={`Maintenance of ${host}`} onClose={onClose}>
      {!plan && <p class="muted">Planning the migrations…</p>}
      {plan instanceof Problem && <p class="refused">{plan.message}</p>}
      {plan && !(plan instanceof Problem) && <Prediction plan={plan} />}
      {(blocked || mayStop) && (
        <label class="check">
          <input type="checkbox" checked={mayStop} onChange={(e) => setMayStop(e.currentTarget.checked)} />
          Save or shut down domains that cannot migrate
        </label>
      )}
      <Command text={line} />
      <footer>
        <Button onClick={onClose}>Cancel</Button>
        <Button
          kind="primary"
          disabled={!plan || plan instanceof Problem}
          onClick={() => {
            onClose();
            act(`Drain ${host}`, line, () => setMode(host, "draining", { drain }));
          }}
        >
          Drain {host}
        </Button>
      </footer>
    </Dialog>
  );
}
