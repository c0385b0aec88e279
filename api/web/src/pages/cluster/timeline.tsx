// The history: incidents step by step, then all events.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { EventLines, EventText } from "./cluster";
import { clock, count, duration } from "../../components/format";
import { incidents, type Incident } from "./incidents";
import { Command, State } from "../../components/parts";
import { Loading } from "../../components/loading";
import { events, eventsRead } from "../../api/store";

function outcome({ lost, restarted, restored_ms }: Incident): string {
  const down = lost.filter((name) => !restarted.includes(name));
  if (lost.length === 0) return "No domain was lost.";
  return [
    restarted.length > 0 && `${count(restarted.length, "domain")} restarted within ${duration(restored_ms)}.`,
    down.length > 0 && `Not restarted: ${down.join(", ")}.`,
  ]
    .filter(Boolean)
    .join(" ");
}

function IncidentSteps({ incident, open }: { incident: Incident; open: boolean }) {
  const began = incident.events[0]!.time_ms;
  return (
    <details class="panel incident" open={open}>
      <summary>
        <h2>
          {incident.hosts.join(", ")} failed, {clock(began)}
        </h2>
        <span class="muted">{outcome(incident)}</span>
      </summary>
      <ol class="steps">
        {incident.events.map((event) => (
          <li key={event.id}>
            <time>{event.time_ms > began ? `+${duration(event.time_ms - began)}` : "0"}</time>
            <State state={event.kind === "domain-started" ? "running" : event.severity} quiet />
            <EventText event={event} />
          </li>
        ))}
      </ol>
    </details>
  );
}

export function TimelinePage() {
  const [searchText, setSearchText] = useState("");
  const wanted = searchText.toLowerCase();
  const list = events.value.filter((event) =>
    `${event.subject} ${event.text} ${event.by?.user ?? ""}`.toLowerCase().includes(wanted),
  );
  return (
    <>
      <header class="title">
        <h1>Timeline</h1>
      </header>
      {incidents(events.value).map((incident, i) => (
        <IncidentSteps key={incident.events[0]!.id} incident={incident} open={i === 0} />
      ))}
      <section class="panel" aria-label="All events">
        <input
          type="search"
          aria-label="Search events"
          placeholder="Name, user or word"
          value={searchText}
          onInput={(event) => setSearchText(event.currentTarget.value)}
        />
        <Loading reply={eventsRead.value} />
        <EventLines list={list.reverse()} />
        <Command text={command("events", "--watch")} />
      </section>
    </>
  );
}
