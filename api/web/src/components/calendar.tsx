// A calendar of the states to which a domain can be restored: first the day, then the time.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { month } from "../pages/backups/backups";
import { count } from "./format";
import { Button } from "./parts";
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

interface StatesProps {
  list: Backup[];
  /** Shows a backup of the chosen day as a <tr>. */
  row: (backup: Backup) => ComponentChildren;
}

export function States({ list, row }: StatesProps) {
  const [chosen, setChosen] = useState(0);
  const newest = Math.max(...list.map((backup) => backup.time_ms));
  const day = chosen || new Date(newest).setHours(0, 0, 0, 0);
  const next = new Date(day);
  next.setDate(next.getDate() + 1);
  const shown = list.filter((one) => one.time_ms >= day && one.time_ms < next.getTime());
  return (
    <div class="two">
      <Calendar list={list} day={day} choose={setChosen} />
      <table class="hosts">
        <tbody>{shown.sort((a, b) => b.time_ms - a.time_ms).map(row)}</tbody>
      </table>
    </div>
  );
}
