// The overview: problems, hosts with their domains, running tasks, recent events.
import { byText } from "../../components/actor";
import { command } from "../domains/actions";
import { pageOf, pathOf } from "../../api/api";
import { drag, dragged } from "../domains/drag";
import { FindingList } from "../../components/findings";
import { bytes, clock, count } from "../../components/format";
import { CheckLine, moving } from "../domains/move";
import { Bar, Command, State } from "../../components/parts";
import { may } from "../../api/rights";
import { connected, domains, events, findings, hosts, running, seesCluster, tasks } from "../../api/store";
import { CancelTask } from "../../components/taskprogress";
import type { ClusterEvent, Domain, Host, Task } from "../../api/types";

const SHOWN = 200; // domains per host; the list shows all
const EVENTS = 12;
/** Findings of `cluster verify` which mean that a host failure would leave domains down. */
const NO_RESERVE = [
  "no-capacity",
  "no-other-host",
  "one-host-only",
  "quorum-margin",
  "no-quorum",
  "disarmed",
  "no-fence-device",
  "fence-share",
];

function sum(numbers: number[]): number {
  return numbers.reduce((total, n) => total + n, 0);
}

function Summary() {
  if (!seesCluster.value)
    return (
      <>
        <h1>Your domains</h1>
        {domains.value.length === 0 && <p class="empty">Your roles do not show you any domain.</p>}
      </>
    );
  const online = hosts.value.filter((host) => host.state === "online");
  const up = domains.value.filter((domain) => domain.state === "running").length;
  const memory = sum(online.map((host) => host.memory_bytes));
  const used = memory - sum(online.map((host) => host.memory_free_bytes ?? 0));
  const wrong = findings.value.filter((finding) => finding.severity !== "info").length;
  const missing = hosts.value.filter((host) => host.state !== "online" && host.state !== "joining");
  const headline = !connected.value
    ? "State unknown"
    : wrong
      ? count(wrong, "problem")
      : missing.length > 0
        ? `${count(missing.length, "host")} not online`
        : "No problems";
  const reserve = !findings.value.some((finding) => NO_RESERVE.includes(finding.kind));
  return (
    <header class="summary">
      <h1>{headline}</h1>
      <dl class="figures">
        <div>
          <dt>Hosts online</dt>
          <dd>
            {online.length}
            <small> of {hosts.value.length}</small>
          </dd>
        </div>
        <div>
          <dt>Domains running</dt>
          <dd>
            {up}
            <small> of {domains.value.length}</small>
          </dd>
        </div>
        <div>
          <dt>Memory in use</dt>
          <dd>
            {bytes(used)}
            <small> of {bytes(memory)}</small>
          </dd>
        </div>
        <div>
          <dt>If a host fails</dt>
          <dd class={reserve ? "" : "bad"}>{reserve ? "HA domains restart" : "some domains stay down"}</dd>
        </div>
      </dl>
    </header>
  );
}

function Findings() {
  if (findings.value.length === 0) return null;
  return (
    <section aria-label="Problems">
      <FindingList panel list={findings.value} />
    </section>
  );
}

function share(task: Task): number {
  const progress = task.progress;
  return progress?.total_bytes ? 1 - progress.remaining_bytes / progress.total_bytes : 0;
}

function DomainChip({ domain }: { domain: Domain }) {
  const task = domain.task ? running.value.find((candidate) => candidate.id === domain.task) : undefined;
  const move = (host: string) => (moving.value = { domain: domain.name, host });
  const movable = domain.state === "running" && !task && may("migrate", { domain: domain.name });
  return (
    <li>
      <a
        class={`chip ${dragged.value?.domain === domain.name ? "held" : ""}`}
        href={pageOf(domain.name)}
        draggable={false}
        data-domain={domain.name}
        data-command={command("show", domain.name)}
        aria-keyshortcuts={movable ? "M" : undefined}
        title={domain.reason || undefined}
        onPointerDown={(event) => movable && drag(event, domain.name, domain.host, move)}
        onKeyDown={(event) => movable && event.key === "m" && move("")}
      >
        <State state={domain.state} quiet />
        <span class="name">{domain.name}</span>
        <span class="muted">{task?.kind === "migrate" ? `→ ${task.destination}` : bytes(domain.memory_bytes)}</span>
        {task?.kind === "migrate" && (
          <Bar share={share(task)} label={`${domain.name} migrates to ${task.destination}`} />
        )}
      </a>
    </li>
  );
}

function Chips({ list, more }: { list: Domain[]; more: string }) {
  return (
    <ul class="chips">
      {list.slice(0, SHOWN).map((domain) => (
        <DomainChip key={domain.uuid} domain={domain} />
      ))}
      {list.length > SHOWN && (
        <li>
          <a href={`#/domains/${encodeURIComponent(more)}`}>and {list.length - SHOWN} more</a>
        </li>
      )}
    </ul>
  );
}

function hostStatus(host: Host): string {
  return host.state !== "online" ? host.state : host.mode !== "active" ? host.mode : host.leader ? "leader" : "";
}

function HostColumn({ host, list }: { host: Host; list: Domain[] }) {
  const held = dragged.value;
  const over = held?.over === host.name;
  const used = host.memory_bytes - (host.memory_free_bytes ?? 0);
  return (
    <section class={`host ${over ? "over" : ""}`} data-host={host.name} aria-label={`Host ${host.name}`}>
      <header>
        <h2>
          <State state={host.state} quiet /> <a href={`#/${pathOf("hosts", host.name)}`}>{host.name}</a>
          <small>{hostStatus(host)}</small>
        </h2>
        {host.state === "online" ? (
          <dl class="loads">
            <dt>Memory</dt>
            <dd>
              <Bar share={used / host.memory_bytes} label={`${bytes(used)} of ${bytes(host.memory_bytes)} in use`} />
              {bytes(host.memory_free_bytes ?? 0)} free
            </dd>
            <dt>CPU</dt>
            <dd>
              <Bar share={(host.cpus_busy ?? 0) / host.cpus} label={`${host.cpus_busy ?? 0} of ${host.cpus} busy`} />
              {(host.cpus_busy ?? 0).toFixed(1)} of {host.cpus}
            </dd>
          </dl>
        ) : (
          <p class="muted">{host.reason}</p>
        )}
      </header>
      {over && <CheckLine domain={held.domain} host={host.name} />}
      <Chips list={list} more={`host:${host.name}`} />
    </section>
  );
}

function Columns() {
  const byHost = new Map<string, Domain[]>();
  for (const domain of domains.value) {
    const at = byHost.get(domain.host);
    if (at) at.push(domain);
    else byHost.set(domain.host, [domain]);
  }
  const known = new Set(hosts.value.map((host) => host.name));
  const nowhere = domains.value.filter((domain) => !known.has(domain.host));
  return (
    <div class="columns">
      {hosts.value.map((host) => (
        <HostColumn key={host.name} host={host} list={byHost.get(host.name) ?? []} />
      ))}
      {nowhere.length > 0 && (
        <section class="host nowhere" aria-label="Other domains">
          <header>
            <h2>{known.size > 0 ? "Not running" : "Your domains"}</h2>
          </header>
          <Chips list={nowhere} more="NOT state:running" />
        </section>
      )}
    </div>
  );
}

export function EventText({ event }: { event: ClusterEvent }) {
  return (
    <span>
      {event.text} {event.by && <span class="muted">by {byText(event.by)}</span>}
      {event.count > 1 && (
        <span class="muted">
          {event.count} times since {clock(event.first_time_ms)}
        </span>
      )}
    </span>
  );
}

export function EventLines({ list }: { list: ClusterEvent[] }) {
  return (
    <ol class="events">
      {list.map((event) => (
        <li key={event.id}>
          <time dateTime={new Date(event.time_ms).toISOString()}>{clock(event.time_ms)}</time>
          <State state={event.severity} quiet />
          <EventText event={event} />
        </li>
      ))}
    </ol>
  );
}

function Tasks() {
  const list = running.value;
  return (
    <section class="panel" aria-label="Running tasks">
      <h2>Running tasks</h2>
      {list.length === 0 && <p class="muted">None. {tasks.value.length > 0 && `Last: ${lastTask()}`}</p>}
      <ul class="tasks">
        {list.map((task) => (
          <li key={task.id}>
            <span>
              {task.kind} <b>{task.domain || task.volume}</b> {task.destination && `→ ${task.destination}`}
            </span>
            {task.kind === "migrate" ? (
              <button
                class="plain"
                onClick={() =>
                  (moving.value = {
                    domain: task.domain,
                    host: task.destination,
                    task: task.id,
                  })
                }
              >
                <Bar share={share(task)} label="Show the progress" />
              </button>
            ) : (
              <span class="muted">{task.stage}</span>
            )}
            <CancelTask id={task.id} />
          </li>
        ))}
      </ul>
      {list.length > 0 && <Command text={command("task", "list", "--running")} />}
    </section>
  );
}

function lastTask(): string {
  const last = tasks.value.reduce((a, b) => (a.id > b.id ? a : b));
  return `${last.kind} ${last.domain || last.volume}, ${last.state}`;
}

function Held() {
  const held = dragged.value;
  if (!held) return null;
  return (
    <div class="chip ghost" style={{ left: `${held.x + 12}px`, top: `${held.y + 8}px` }} aria-hidden="true">
      {held.domain}
    </div>
  );
}

export function ClusterPage() {
  const newest = events.value.slice(-EVENTS).reverse();
  return (
    <>
      <Summary />
      <Findings />
      <Columns />
      <div class="two">
        <Tasks />
        <section class="panel" aria-label="Recent events">
          <h2>Recent events</h2>
          <EventLines list={newest} />
        </section>
      </div>
      <Held />
    </>
  );
}
