// Actions on several domains: the question that names each of them.
import { useState } from "preact/hooks";
import { actions, possible, type Action, type Request } from "./domainactions";
import { useFields } from "../../components/form";
import { count } from "../../components/format";
import { Button, Command, Dialog } from "../../components/parts";
import { Menu } from "../../components/menu";
import { runAll } from "../../components/results";
import type { Domain } from "../../api/types";

type Job = Action & Request;

const jobs = actions.filter((action): action is Job => "run" in action && !!action.bulk);
/** These have buttons; the others are in the menu. */
const FREQUENT = ["start", "shutdown", "destroy", "migrate"];

function JobDialog({ job, chosen, onClose }: { job: Job; chosen: Domain[]; onClose: () => void }) {
  const [values, inputs] = useFields(job.fields?.() ?? []);
  // The list may shrink while the user reads it, but never grows: a domain that stops now must not be deleted, too.
  const [named] = useState(() => new Set(chosen.filter((domain) => possible(job, domain)).map(({ uuid }) => uuid)));
  const targets = chosen.filter(
    (domain) => named.has(domain.uuid) && possible(job, domain) && !job.skips?.(domain, values),
  );
  const names = targets.map((domain) => domain.name);

  function submit(event: Event) {
    event.preventDefault();
    runAll(
      job.label,
      "domain",
      targets.map((domain) => ({
        name: domain.name,
        run: () => job.run(domain, values),
        order: job.name === "start" ? (domain.start_order ?? 0) : 0,
      })),
    );
    onClose();
  }

  return (
    <Dialog title={`${job.label}: ${count(names.length, "domain")}`} onClose={onClose}>
      <form onSubmit={submit}>
        <p>{job.text?.(undefined, values) ?? "The action runs on a few domains at a time."}</p>
        <p class="names" tabIndex={0}>
          {names.join(", ")}
        </p>
        {targets.length < chosen.length && (
          <p class="muted">It does not apply to {count(chosen.length - targets.length, "other domain")}.</p>
        )}
        {inputs}
        <Command text={targets.map((domain) => job.command(domain, values)).join("; ")} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind={job.danger ? "danger" : "primary"} disabled={names.length === 0}>
            {job.label}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

/** The actions that concern at least one of the chosen domains. Without `clear`, a search has chosen them. */
export function Bulk({ chosen, clear }: { chosen: Domain[]; clear?: () => void }) {
  const [requested, setRequested] = useState<Job>();
  const how = clear ? "selected" : "found";
  const offered = jobs.filter((job) => chosen.some((domain) => possible(job, domain)));
  const entry = (job: Job) => ({
    label: `${job.label}…`,
    group: job.group,
    danger: job.danger,
    onSelect: () => setRequested(job),
  });
  return (
    <div class="actions" role="toolbar" aria-label={`Actions for the domains ${how}`}>
      <span>
        {count(chosen.length, "domain")} {how}
      </span>
      {offered
        .filter((job) => FREQUENT.includes(job.name))
        .map((job) => (
          <Button key={job.label} onClick={() => setRequested(job)}>
            {job.label}…
          </Button>
        ))}
      <Menu label="Actions" items={offered.filter((job) => !FREQUENT.includes(job.name)).map(entry)} />
      <Button offered={!!clear} kind="plain" onClick={clear}>
        Clear
      </Button>
      {requested && <JobDialog job={requested} chosen={chosen} onClose={() => setRequested(undefined)} />}
    </div>
  );
}
