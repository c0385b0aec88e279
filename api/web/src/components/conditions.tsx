// The lasting faults of a host, a domain, a volume or a repository, each with its remedy.
import { clock } from "./format";
import { State } from "./parts";
import type { Condition } from "../api/types";

export function Conditions({ list, panel }: { list: Condition[]; panel?: boolean }) {
  if (list.length === 0) return null;
  return (
    <ul class={`findings conditions ${panel ? "panel" : ""}`} aria-label="Conditions">
      {list.map(({ type, severity, message, remedy, since_ms }) => (
        <li key={type} data-condition={type}>
          <State state={severity} quiet />
          <span>
            {message}
            <span class="muted">
              {" "}
              (since {clock(since_ms)}) — {remedy}
            </span>
          </span>
        </li>
      ))}
    </ul>
  );
}
