// Recovery objectives: the RPO and RTO of domains, and whether they are met.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pageOf, pathOf, post } from "../../api/api";
import { MOMENTS_PATTERN, objectiveCommand, objectiveOf, TIME_PATTERN, timeText } from "./backups";
import type { ObjectiveForm } from "./backups";
import { DialogButton } from "../../components/form";
import { clock, count, duration } from "../../components/format";
import { act, Button, Command, Dialog, State } from "../../components/parts";
import { may } from "../../api/rights";
import type { RecoveryObjective } from "../../api/types";

const SHOWN = 50;
const TIME = { pattern: TIME_PATTERN, title: "15m, 24h or 7d" };

function ObjectiveDialog({ objective, onClose }: { objective?: RecoveryObjective; onClose: () => void }) {
  const [draft, setDraft] = useState<ObjectiveForm>(
    objective
      ? { who: objective.who, rpo: timeText(objective.rpo_s), rto: timeText(objective.rto_s), at: objective.at }
      : { who: "@all", rpo: "24h", rto: "15m", at: "03:00" },
  );
  const line = objectiveCommand(draft);
  const text = (key: keyof ObjectiveForm, more = {}) => (
    <input
      name={key}
      required
      value={draft[key]}
      onInput={(event) => setDraft({ ...draft, [key]: event.currentTarget.value })}
      {...more}
    />
  );

  async function submit(event: Event) {
    event.preventDefault();
    if (await act(`Objective for ${draft.who}`, line, () => post("objectives", { objective: objectiveOf(draft) })))
      onClose();
  }

  return (
    <Dialog title={objective ? `Edit the recovery objective for ${objective.who}` : "New objective"} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label>
          Domain, @LABEL or @all
          {text("who", { readOnly: !!objective })}
        </label>
        <label>
          Restores are tested at, in the cluster's time zone
          {text("at", { pattern: MOMENTS_PATTERN, title: "03:00" })}
        </label>
        <label>
          RPO: maximum age of the last backup
          {text("rpo", TIME)}
        </label>
        <label>
          RTO: maximum duration of a restore
          {text("rto", TIME)}
        </label>
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary">
            Save
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function termsText({ rpo_s, rto_s, at }: RecoveryObjective): string {
  return `RPO ${timeText(rpo_s)}, RTO ${timeText(rto_s)}; tested at ${at}`;
}

function restoreTestText(one: RecoveryObjective["domains"][number]): string {
  const last = one.tested_ms ? `last tested ${clock(one.tested_ms)} in ${duration(one.took_ms)}` : "not tested yet";
  return [...one.breaches, last, ...(one.test_running ? ["being tested now"] : [])].join("; ");
}

export function Objectives({ list }: { list: RecoveryObjective[] }) {
  const [edited, setEdited] = useState<RecoveryObjective | "new">();
  return (
    <section class="panel" aria-label="Recovery objectives">
      <header class="title">
        <h2>Recovery objectives</h2>
        <div class="actions">
          <Button offered={may("cluster")} command={command("objective", "set")} onClick={() => setEdited("new")}>
            New objective…
          </Button>
        </div>
      </header>
      <table class="hosts">
        {list.map((objective) => (
          <tbody key={objective.who} data-objective={objective.who}>
            <tr>
              <th scope="row">
                <State state={objective.met ? "ok" : "failed"} quiet /> {objective.who}
              </th>
              <td class="muted">{termsText(objective)}</td>
              <td class="actions">
                <Button
                  offered={may("cluster")}
                  kind="plain"
                  command={command("objective", "set", objective.who)}
                  onClick={() => setEdited(objective)}
                >
                  Edit…
                </Button>
                <DialogButton
                  offered={may("cluster")}
                  plain
                  danger
                  label="Delete"
                  title={`Delete the recovery objective for ${objective.who}`}
                  text={() => "The cluster no longer tests whether its domains can be restored, and no longer warns."}
                  command={() => command("objective", "delete", objective.who)}
                  run={() => post(pathOf("objectives", objective.who), {}, "DELETE")}
                />
              </td>
            </tr>
            {[...objective.domains]
              .sort((a, b) => Number(a.met) - Number(b.met))
              .slice(0, SHOWN)
              .map((one) => (
                <tr key={one.domain} data-met={one.met}>
                  <td class="indented">
                    <State state={one.met ? "ok" : "failed"} quiet />{" "}
                    <a href={pageOf(one.domain, "backups")}>{one.domain}</a>
                  </td>
                  <td colSpan={2} class={one.met ? "muted" : "refused"}>
                    {restoreTestText(one)}
                  </td>
                </tr>
              ))}
            {objective.domains.length === 0 && (
              <tr>
                <td colSpan={3} class="muted indented">
                  There is no such domain with a disk.
                </td>
              </tr>
            )}
            {objective.domains.length > SHOWN && (
              <tr>
                <td colSpan={3} class="muted indented">
                  and {count(objective.domains.length - SHOWN, "more domain")}
                </td>
              </tr>
            )}
          </tbody>
        ))}
      </table>
      {list.length === 0 && (
        <p class="muted">
          No recovery objectives. Set an RPO and an RTO, and the cluster runs a restore test each night.
        </p>
      )}
      {edited && (
        <ObjectiveDialog objective={edited === "new" ? undefined : edited} onClose={() => setEdited(undefined)} />
      )}
    </section>
  );
}
