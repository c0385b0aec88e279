// The first page: is all well, what has happened, and what would the next failure do? The sentences are the cluster's.
import { useState } from "preact/hooks";
import { pageOf, pathOf } from "../../api/api";
import { may } from "../../api/rights";
import { connected, domains, events, eventsRead, hosts, overview, places, running, seesCluster } from "../../api/store";
import type { ClusterEvent, Domain, Host, Overview } from "../../api/types";
import { byText } from "../../components/actor";
import { bytes, clock, count } from "../../components/format";
import { Loading } from "../../components/loading";
import { Bar, Button, State } from "../../components/parts";
import { foremost, isNotUp, listOf } from "../../frame/inventory";
import { doneShare, PresentProblems, Risks, RunningTasks } from "../../frame/problems";
import { command } from "../domains/actions";
import { drag, dragged } from "../domains/drag";
import { CheckLine, Figure, moving } from "../domains/move";
import { Checklist } from "./checklist";
import "./cluster.css";

// How many of each the page shows.
const HOSTS = 12;
const DOMAINS_PER_HOST = 40;
const STOPPED = 8;
const EVENTS = 12;

function Summary({ health, incident, memory_bytes, memory_used_bytes }: Overview) {
  const online = hosts.value.filter((host) => host.state === "online");
  const state = !connected.value ? "unknown" : health.severity === "info" ? "ok" : health.severity;
  return (
    <header class="summary">
      <div>
        <h1 data-command={command("status")}>
          <State state={state} quiet />
          <span data-health>{connected.value ? health.text : "State unknown"}</span>
        </h1>
        {!seesCluster.value && domains.value.length === 0 && (
          <p class="muted">Your roles do not show you any domain.</p>
        )}
        {incident && (
          <p data-incident>
            {incident.title} at {clock(incident.time_ms)}: {incident.text}. <a href="#/timeline">Step by step</a>
          </p>
        )}
      </div>
      {seesCluster.value && (
        <dl class="figures">
          <Figure name="Hosts online" value={`${online.length} of ${hosts.value.length}`} />
          <Figure name="Memory of domains" value={`${bytes(memory_used_bytes)} of ${bytes(memory_bytes)}`} />
        </dl>
      )}
    </header>
  );
}

/** Nothing in here is broken yet, so it has no colour. */
function NextFailure({ next_failure, risk_count }: Overview) {
  const [open, setOpen] = useState(false);
  if (!next_failure) return null;
  return (
    <section class="panel next-failure" aria-label="The next failure">
      <header class="title">
        <h2>The next failure</h2>
        <p>{next_failure.text}</p>
        {risk_count > 0 && (
          <button aria-expanded={open} onClick={() => setOpen(!open)}>
            {open ? "Hide" : "Show"} {count(risk_count, "risk")}
          </button>
        )}
      </header>
      {open && <Risks />}
    </section>
  );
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
        <span class="muted">
          {task?.kind === "migrate"
            ? `→ ${task.destination}`
            : isNotUp(domain)
              ? domain.state
              : bytes(domain.memory_bytes)}
        </span>
        {task?.kind === "migrate" && (
          <Bar share={doneShare(task)} label={`${domain.name} migrates to ${task.destination}`} />
        )}
      </a>
    </li>
  );
}

/** more: the search that finds them all. flowing: in several columns. */
export function Chips({ list, more, flowing }: { list: Domain[]; more: string; flowing?: boolean }) {
  return (
    <ul class={flowing ? "chips flowing" : "chips"}>
      {foremost(list, DOMAINS_PER_HOST, isNotUp).map((domain) => (
        <DomainChip key={domain.uuid} domain={domain} />
      ))}
      {list.length === 0 && <li class="remark">No domain runs here.</li>}
      {list.length > DOMAINS_PER_HOST && (
        <li class="remark">
          <a href={listOf(more)}>and {list.length - DOMAINS_PER_HOST} more</a>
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
  const [all, setAll] = useState(false);
  const { onHost } = places.value;
  const others = onHost.get("")!;
  const title = seesCluster.value ? "Without a host" : "Your domains";
  return (
    <>
      <div class="columns wrapped">
        {foremost(hosts.value, all ? Infinity : HOSTS, isNotUp).map((host) => (
          <HostColumn key={host.name} host={host} list={onHost.get(host.name) ?? []} />
        ))}
        {others.length > 0 && (
          <section class={seesCluster.value ? "host nowhere" : "host"} aria-label={title}>
            <header>
              <h2>{title}</h2>
            </header>
            <Chips list={others} more={seesCluster.value ? "-running -paused -stopped -saved" : ""} flowing />
          </section>
        )}
      </div>
      {!all && hosts.value.length > HOSTS && (
        <Button onClick={() => setAll(true)}>Show all {hosts.value.length} hosts</Button>
      )}
    </>
  );
}

/** One line, however many there are. */
function Stopped() {
  const { stopped } = places.value;
  if (stopped.length === 0) return null;
  return (
    <section class="stopped" aria-label="Stopped domains">
      <h2>Stopped</h2>
      {stopped.slice(0, STOPPED).map(({ name }) => (
        <a key={name} href={pageOf(name)} data-domain={name}>
          {name}
        </a>
      ))}
      {stopped.length > STOPPED && <a href={listOf("NOT running")}>and {stopped.length - STOPPED} more</a>}
    </section>
  );
}

export function EventText({ event }: { event: ClusterEvent }) {
  return (
    <span>
      {event.text} {event.by && <span class="muted">· {byText(event.by)}</span>}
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
  const now = overview.value;
  const outage = !now?.quorate || hosts.value.some(({ state }) => ["lost", "fencing", "dead"].includes(state));
  return (
    <>
      {now ? <Summary {...now} /> : <h1 class="summary">Overview</h1>}
      {!!now?.problem_count && (
        <section class="panel" aria-label="Problems">
          <PresentProblems />
        </section>
      )}
      {now && connected.value && <NextFailure {...now} />}
      {now && !outage && may("cluster") && <Checklist steps={now.checklist} empty={domains.value.length === 0} />}
      <Columns />
      <Stopped />
      {running.value.length > 0 && (
        <section class="panel" aria-label="Running tasks">
          <h2>Running tasks</h2>
          <RunningTasks />
        </section>
      )}
      <section class="panel" aria-label="Recent events">
        <h2>Recent events</h2>
        <Loading reply={eventsRead.value} />
        <EventLines list={events.value.slice(-EVENTS).reverse()} />
      </section>
      <Held />
    </>
  );
}
