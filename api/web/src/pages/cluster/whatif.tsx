// Select hosts that fail, and see where their domains would restart. Nothing changes.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { count } from "../../components/format";
import { Command, State } from "../../components/parts";
import { domainByName, hosts, useResponse } from "../../api/store";
import { Loaded } from "../../components/loading";
import type { CtlPlan, PlanMove } from "../../api/types";

function Group({ title, moves }: { title: string; moves: PlanMove[] }) {
  if (moves.length === 0) return null;
  return (
    <section class="host" aria-label={title}>
      <header>
        <h2>
          {title} <small>{moves.length}</small>
        </h2>
      </header>
      <ul class="chips">
        {moves.map((move) => (
          <li key={move.domain} class="chip" title={move.reason}>
            <State state={move.to ? "running" : "failed"} quiet />
            <span class="name">{move.domain}</span>
            <span class="muted">from {move.from}</span>
            {!move.to && <span class="reason muted">{move.reason}</span>}
          </li>
        ))}
      </ul>
    </section>
  );
}

function Outcome({ plan }: { plan: CtlPlan }) {
  const starts = plan.moves.filter((move) => move.to);
  const left = plan.moves.filter((move) => !move.to && domainByName.value.get(move.domain)?.ha);
  const targets = [...new Set(starts.map((move) => move.to))].sort();
  return (
    <>
      <p role="status">
        <State state={left.length === 0 ? "ok" : "failed"} quiet />{" "}
        {left.length === 0
          ? `${count(starts.length, "domain")} would restart on other hosts, and none would stay down.`
          : `${count(starts.length, "domain")} would restart on other hosts, but not all.`}{" "}
        <span class="muted">{plan.quorum_text}</span>
      </p>
      {plan.notes.map((note) => (
        <p class="muted">{note}</p>
      ))}
      <div class="columns">
        {targets.map((host) => (
          <Group key={host} title={host} moves={starts.filter((move) => move.to === host)} />
        ))}
        <Group title="Stay down" moves={plan.moves.filter((move) => !move.to)} />
      </div>
    </>
  );
}

export function WhatIfPage() {
  const [failed, setFailed] = useState<string[]>([]);
  const plan = useResponse(
    () => (failed.length > 0 ? post<CtlPlan>("cluster/whatif", { failed }) : undefined),
    [failed],
  );
  const flip = (name: string) =>
    setFailed(failed.includes(name) ? failed.filter((other) => other !== name) : [...failed, name]);
  return (
    <>
      <header class="title">
        <h1>What if these hosts failed now?</h1>
      </header>
      <div class="actions" role="group" aria-label="Failed hosts">
        {hosts.value.map((host) => (
          <button
            key={host.name}
            class={failed.includes(host.name) ? "danger" : ""}
            aria-pressed={failed.includes(host.name)}
            disabled={host.state !== "online"}
            onClick={() => flip(host.name)}
          >
            {host.name}
          </button>
        ))}
      </div>
      {failed.length === 0 && <p class="muted">Select one or more hosts. Nothing happens to them.</p>}
      {failed.length > 0 && <Loaded reply={plan}>{(found) => <Outcome plan={found} />}</Loaded>}
      {failed.length > 0 && <Command text={command("whatif", "fail", ...failed)} />}
    </>
  );
}
