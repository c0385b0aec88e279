// Migrates a domain to another host: first the check, then the progress.
import { signal } from "@preact/signals";
import { useState } from "preact/hooks";
import { command } from "./actions";
import { pathOf, post, Problem } from "../../api/api";
import { bytes, count, duration } from "../../components/format";
import { Button, Command, Dialog, State } from "../../components/parts";
import { Plot } from "../../components/plot";
import { domainByName, hosts, useResponse } from "../../api/store";
import { CancelTask, useTask } from "../../components/taskprogress";
import type { MoveCheck } from "../../api/types";

// ---- the check

const FRESH_MS = 20_000;
const checks = new Map<string, { requested: number; reply: Promise<MoveCheck> }>();

/** Like `migrate --dry-run`. Answers are cached for a short time. */
export function checkMove(domain: string, host: string): Promise<MoveCheck> {
  const key = `${domain}\n${host}`;
  const known = checks.get(key);
  if (known && Date.now() - known.requested < FRESH_MS) return known.reply;
  const reply = post<MoveCheck>(pathOf("domains", domain, "migrate", "check"), { destination: host, predict: true });
  checks.set(key, { requested: Date.now(), reply });
  reply.catch(() => checks.delete(key));
  return reply;
}

type Checked = MoveCheck | Problem | undefined;

const useCheck = (domain: string, host: string): Checked =>
  useResponse(() => (host ? checkMove(domain, host) : undefined), [domain, host]);

const obstaclesOf = (check: MoveCheck) => check.findings.filter((finding) => finding.result !== "ok");

/** One line: "About 4.4 s, downtime 20 ms", or the first obstacle. */
export function CheckLine({ domain, host }: { domain: string; host: string }) {
  const checked = useCheck(domain, host);
  if (!checked) return <p class="check-line">Checking…</p>;
  if (checked instanceof Problem) return <p class="check-line bad">{checked.message}</p>;
  const prediction = checked.prediction;
  if (checked.failed) return <p class="check-line bad">{obstaclesOf(checked)[0]?.text ?? prediction?.text}</p>;
  return (
    <p class="check-line good">
      {prediction
        ? `About ${duration(prediction.total_ms)}, downtime ${duration(prediction.downtime_ms)}`
        : "No obstacles"}
    </p>
  );
}

export function CheckResult({ checked }: { checked: Checked }) {
  if (!checked) return <p class="muted">Checking both hosts and measuring the guest…</p>;
  if (checked instanceof Problem) return <p class="refused">{checked.message}</p>;
  const found = obstaclesOf(checked);
  const prediction = checked.prediction;
  return (
    <>
      {prediction && (
        <dl class="figures">
          <Figure name="Duration, about" value={duration(prediction.total_ms)} />
          <Figure name="Downtime" value={duration(prediction.downtime_ms)} />
          <Figure name="Rounds" value={String(prediction.rounds)} />
        </dl>
      )}
      <ul class="findings">
        {found.map((finding) => (
          <li>
            <State state={finding.result} quiet />
            <span>{finding.text}</span>
          </li>
        ))}
        {found.length === 0 && (
          <li>
            <State state="ok" quiet />
            <span>No obstacles: {count(checked.findings.length, "check")} passed.</span>
          </li>
        )}
      </ul>
    </>
  );
}

export function Figure({ name, value }: { name: string; value: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}

// ---- the progress

export function Migration({ id }: { id: number }) {
  const [task, samples] = useTask(id);
  if (!task) return <p class="muted">Starting…</p>;
  const progress = task.progress;
  const figures = task.figures;
  return (
    <div class="migration" data-state={task.state}>
      <p class="route">
        <State state={task.state} quiet />
        {task.state === "running"
          ? `${task.stage}${progress?.note ? `: ${progress.note}` : ""}`
          : task.reason || `${task.domain} runs on ${task.destination}`}
      </p>
      {samples.length > 0 && (
        <Plot
          label={`Remaining memory of ${task.domain} over time`}
          x={samples.map((s) => s.at)}
          lines={[
            {
              name: "Remaining",
              values: samples.map((s) => s.remaining),
              format: bytes,
              fill: true,
            },
            {
              name: "Dirty rate",
              values: samples.map((s) => s.dirtied),
              format: (n) => `${bytes(n)}/s`,
              rate: true,
            },
            {
              name: "Sent",
              values: samples.map((s) => s.sent),
              format: (n) => `${bytes(n)}/s`,
              rate: true,
            },
          ]}
        />
      )}
      <dl class="figures">
        <Figure name="Round" value={String(figures?.rounds ?? progress?.round ?? 0)} />
        <Figure name="Remaining" value={bytes(task.state === "running" ? (progress?.remaining_bytes ?? 0) : 0)} />
        <Figure name="Transferred" value={bytes(figures?.transferred_bytes ?? progress?.transferred_bytes ?? 0)} />
        <Figure name="Time" value={duration(figures?.total_ms ?? progress?.elapsed_ms ?? 0)} />
        <Figure name="Downtime" value={duration(figures?.downtime_ms ?? progress?.downtime_ms ?? 0)} />
      </dl>
      {task.state === "running" && (
        <footer>
          <CancelTask id={id} />
        </footer>
      )}
    </div>
  );
}

// ---- the dialog

/** The domain in the dialog. host: empty if the cluster chooses. task: of a running migration. */
export const moving = signal<{
  domain: string;
  host: string;
  task?: number;
} | null>(null);

function Destinations({ from, host }: { from: string; host: string }) {
  const choose = (other: string) => (moving.value = { ...moving.value!, host: other });
  return (
    <fieldset class="choice">
      <legend>Destination</legend>
      <label>
        <input type="radio" name="host" checked={!host} onChange={() => choose("")} />
        The best host
      </label>
      {hosts.value
        .filter((other) => other.name !== from && other.state === "online")
        .map((other) => (
          <label key={other.name}>
            <input type="radio" name="host" checked={other.name === host} onChange={() => choose(other.name)} />
            {other.name}
            <span class="muted">{bytes(other.memory_free_bytes ?? 0)} free</span>
          </label>
        ))}
    </fieldset>
  );
}

function Before({ domain, host }: { domain: string; host: string }) {
  const [refused, setRefused] = useState<Problem>();
  const checked = useCheck(domain, host);
  const impossible = checked instanceof Problem || checked?.failed;

  async function begin() {
    try {
      const reply = await post<{ task: number }>(pathOf("domains", domain, "migrate"), { destination: host });
      moving.value = { domain, host, task: reply.task };
    } catch (problem) {
      setRefused(problem as Problem);
    }
  }

  return (
    <>
      <Destinations from={domainByName.value.get(domain)?.host ?? ""} host={host} />
      {(host || refused) && <CheckResult checked={refused ?? checked} />}
      <Command text={command("migrate", domain, ...(host ? [host] : []))} />
      <footer>
        <Button onClick={() => (moving.value = null)}>Cancel</Button>
        <Button kind="primary" disabled={!!impossible} onClick={begin}>
          Migrate
        </Button>
      </footer>
    </>
  );
}

export function MoveDialog() {
  const move = moving.value;
  if (!move) return null;
  return (
    <Dialog
      key={move.domain}
      wide
      title={move.host ? `${move.domain} → ${move.host}` : `Migrate ${move.domain}`}
      onClose={() => (moving.value = null)}
    >
      {move.task ? <Migration id={move.task} /> : <Before domain={move.domain} host={move.host} />}
    </Dialog>
  );
}
