// The page of all backups: the last result of each domain, the plans, the objectives and the repositories.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pageOf, pathOf, post } from "../../api/api";
import { health, keepText, KEEPS, MOMENTS_PATTERN, planCommand, planOf, when, draftOfPlan } from "./backups";
import { DialogButton } from "../../components/form";
import { clock, count, duration } from "../../components/format";
import { act, Button, Command, Dialog, State } from "../../components/parts";
import { Objectives } from "./objectives";
import { NoRepository, Repositories } from "./repositories";
import { may, mayInAProject } from "../../api/rights";
import { useSettings } from "../cluster/settingsform";
import { domains, seesCluster, useList } from "../../api/store";
import { all, loaded, Loading } from "../../components/loading";
import type { BackupPlan, RecoveryObjective, Repository } from "../../api/types";

const SHOWN = 200;
const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const URGENCY = ["failed", "none", "warning", "ok"];

// ---- domains

function DomainRows({ plans }: { plans: BackupPlan[] }) {
  const list = domains.value
    .map((domain) => ({ domain, ...health(domain, plans) }))
    .sort((a, b) => URGENCY.indexOf(a.state) - URGENCY.indexOf(b.state) || a.good_ms - b.good_ms);
  const good = list.filter((one) => one.state === "ok").length;
  return (
    <section class="panel" aria-label="Domains">
      <h2>
        Last backups <small>{`up to date for ${good} of ${count(list.length, "domain")}`}</small>
      </h2>
      <table>
        <tbody>
          {list.slice(0, SHOWN).map(({ domain, state, good_ms, text }) => (
            <tr key={domain.uuid} data-backup={domain.name}>
              <th scope="row">
                <State state={state} quiet /> <a href={pageOf(domain.name, "backups")}>{domain.name}</a>
              </th>
              <td title={good_ms ? clock(good_ms) : undefined}>
                {good_ms ? `${duration(Math.max(0, Date.now() - good_ms))} ago` : "never"}
              </td>
              <td class="muted">{text}</td>
              <td class="actions">
                {may("snapshot", { domain: domain.name }) && (
                  <a href={pageOf(domain.name, "backups")}>{good_ms ? "Back up or restore" : "Back up"}</a>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {list.length === 0 && <p class="muted">There are no domains yet.</p>}
      {list.length > SHOWN && <p class="muted">and {list.length - SHOWN} more</p>}
    </section>
  );
}

// ---- plans

interface PlanProps {
  plan?: BackupPlan;
  repositories: Repository[];
  onClose: () => void;
}

export function PlanDialog({ plan, repositories, onClose }: PlanProps) {
  const [draft, setDraft] = useState(() => {
    const first = draftOfPlan(plan);
    return { ...first, repository: first.repository || (repositories[0]?.name ?? "") };
  });
  const line = planCommand(planOf(draft));
  const text = (key: "name" | "who" | "at", more = {}) => (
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
    if (await act(`Save plan ${draft.name}`, line, () => post("backup-plans", { plan: planOf(draft) }))) onClose();
  }

  return (
    <Dialog title={plan ? `Edit plan ${plan.name}` : "New backup plan"} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label>
          Name
          {text("name", { readOnly: !!plan })}
        </label>
        <label>
          Domains, @LABELS or @all
          {text("who")}
        </label>
        <label>
          Times of the day, in the cluster's time zone
          {text("at", {
            pattern: MOMENTS_PATTERN,
            title: "02:00",
          })}
        </label>
        <label>
          Repository
          <select
            name="repository"
            value={draft.repository}
            onChange={(event) => setDraft({ ...draft, repository: event.currentTarget.value })}
          >
            {repositories.map((one) => (
              <option value={one.name}>{one.name}</option>
            ))}
          </select>
        </label>
        <fieldset>
          <legend>Days (none: every day)</legend>
          {DAYS.map((name, i) => [name, (i + 1) % 7] as const).map(([name, day]) => (
            <label class="check" key={name}>
              <input
                type="checkbox"
                checked={draft.days.includes(day)}
                onChange={(event) =>
                  setDraft({
                    ...draft,
                    days: event.currentTarget.checked ? [...draft.days, day] : draft.days.filter((one) => one !== day),
                  })
                }
              />
              {name}
            </label>
          ))}
        </fieldset>
        <fieldset>
          <legend>Backups to keep (none: all)</legend>
          {KEEPS.map((rule) => (
            <label key={rule}>
              {rule}
              <input
                type="number"
                min="0"
                max="100000"
                name={rule}
                value={draft.keep[rule] ?? ""}
                onInput={(event) => setDraft({ ...draft, keep: { ...draft.keep, [rule]: event.currentTarget.value } })}
              />
            </label>
          ))}
        </fieldset>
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

function Plans({ plans, repositories }: { plans: BackupPlan[]; repositories: Repository[] }) {
  const [edited, setEdited] = useState<BackupPlan | "new">();
  const settings = useSettings();
  const zone = loaded(settings) ? settings.find(({ name }) => name === "time-zone")?.value : undefined;
  return (
    <section class="panel" aria-label="Plans">
      <header class="title">
        <h2>
          Plans{" "}
          {zone !== undefined && (
            <small>
              time zone: <a href="#/settings">{zone || "that of the leader"}</a>
            </small>
          )}
        </h2>
        <div class="actions">
          <Button
            offered={may("cluster")}
            command={command("backup-plan", "set")}
            disabled={!repositories.length}
            onClick={() => setEdited("new")}
          >
            New plan…
          </Button>
        </div>
      </header>
      <table class="hosts">
        <tbody>
          {plans.map((plan) => (
            <tr key={plan.name}>
              <th scope="row">{plan.name}</th>
              <td>{plan.who.join(", ")}</td>
              <td>{when(plan)}</td>
              <td class="muted">
                to {plan.repository}, keeps {keepText(plan) || "all"}
              </td>
              <td class="actions">
                <Button
                  offered={may("cluster")}
                  kind="plain"
                  command={planCommand(plan)}
                  onClick={() => setEdited(plan)}
                >
                  Edit…
                </Button>
                <DialogButton
                  offered={may("cluster")}
                  plain
                  danger
                  label="Delete"
                  title={`Delete plan ${plan.name}`}
                  text={() => "Its domains are no longer backed up by it. The backups that it has made stay."}
                  command={() => command("backup-plan", "delete", plan.name)}
                  run={() => post(pathOf("backup-plans", plan.name), {}, "DELETE")}
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {plans.length === 0 && <p class="muted">No plans: domains are backed up only by hand.</p>}
      {edited && (
        <PlanDialog
          plan={edited === "new" ? undefined : edited}
          repositories={repositories}
          onClose={() => setEdited(undefined)}
        />
      )}
      <Loading reply={settings} />
    </section>
  );
}

export function BackupsPage() {
  const reply = all(
    useList<BackupPlan>("backup-plans"),
    useList<RecoveryObjective>("objectives"),
    useList<Repository>("repositories"),
  );
  if (!loaded(reply)) return <Loading reply={reply} title="Backups" />;
  const [plans, objectives, repositories] = reply;
  return (
    <>
      <header class="title">
        <h1>Backups</h1>
      </header>
      {seesCluster.value && repositories.length === 0 && (
        <div class="panel">
          <NoRepository />
        </div>
      )}
      {seesCluster.value && <Plans plans={plans} repositories={repositories} />}
      <DomainRows plans={plans} />
      {seesCluster.value && <Objectives list={objectives} />}
      {(seesCluster.value || mayInAProject("snapshot")) && <Repositories list={repositories} />}
    </>
  );
}
