// A calendar of the states to which a domain can be restored: first the day, then the time.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { month, newestFirst, originText } from "../pages/backups/backups";
import { clock, count } from "./format";
import { Button, State } from "./parts";
import type { Backup } from "../api/types";

/** Without a leading zero: voice control needs the number that the button shows. */
const dayText = (ms: number) => new Date(ms).toLocaleDateString("en-GB", { dateStyle: "long" });

const WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

function Calendar({ list, day, choose }: { list: Backup[]; day: number; choose: (day: number) => void }) {
  const [at, setAt] = useState(day);
  const shown = new Date(at);
  const turn = (months: number) => setAt(new Date(shown.getFullYear(), shown.getMonth() + months, 1).getTime());
  return (
    <div class="calendar">
      <header>
        <Button kind="plain" title="Previous month" onClick={() => turn(-1)}>
          ‹
        </Button>
        <b>{shown.toLocaleDateString("en-GB", { month: "long", year: "numeric" })}</b>
        <Button kind="plain" title="Next month" onClick={() => turn(1)}>
          ›
        </Button>
      </header>
      <table>
        <thead>
          <tr>
            {WEEKDAYS.map((name) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {month(list, at).map((week) => (
            <tr key={week[0]!.start}>
              {week.map(({ start, backups }) => (
                <td key={start}>
                  <button
                    type="button"
                    class={`plain ${new Date(start).getMonth() === shown.getMonth() ? "" : "muted"}`}
                    disabled={backups.length === 0}
                    aria-pressed={start === day}
                    aria-label={`${dayText(start)}: ${count(backups.length, "backup")}`}
                    onClick={() => choose(start)}
                  >
                    {new Date(start).getDate()}
                  </button>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** The cells that name a backup in a list. */
export function BackupCells({ backup, latest }: { backup: Backup; latest: boolean }) {
  return (
    <>
      <th scope="row">
        <State state={backup.damage ? "failed" : "ok"} quiet /> {clock(backup.time_ms)}{" "}
        {latest && <small class="muted">latest</small>}
      </th>
      <td>
        <span class="muted">
          {backup.plan ? `plan ${backup.plan}` : "manual"}, in {backup.repository}
        </span>{" "}
        {originText(backup)}
        {backup.damage && <p class="refused">{backup.damage}</p>}
      </td>
    </>
  );
}

interface StatesProps {
  list: Backup[];
  /** Shows a backup of the chosen day as a <tr>. */
  row: (backup: Backup, latest: boolean) => ComponentChildren;
}

export function States({ list, row }: StatesProps) {
  const [chosen, setChosen] = useState(0);
  const ordered = newestFirst(list);
  const latest = ordered[0]!;
  const day = chosen || new Date(latest.time_ms).setHours(0, 0, 0, 0);
  const next = new Date(day);
  next.setDate(next.getDate() + 1);
  const shown = ordered.filter((one) => one.time_ms >= day && one.time_ms < next.getTime());
  return (
    <div class="two">
      <Calendar list={list} day={day} choose={setChosen} />
      <table class="hosts">
        <tbody>{shown.map((one) => row(one, one.time_ms === latest.time_ms))}</tbody>
      </table>
    </div>
  );
}
