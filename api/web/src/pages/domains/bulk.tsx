// Actions on several domains: the question that names each of them, and a result for each.
import { signal } from "@preact/signals";
import { useState } from "preact/hooks";
import { actions, command, possible, splitList, type Action } from "./actions";
import { awaited, post } from "../../api/api";
import { labelsField, useFields, type Field, type Values } from "../../components/form";
import { count } from "../../components/format";
import { Button, Command, Dialog, State } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, refresh } from "../../api/store";
import type { Domain } from "../../api/types";

/** Each takes one of the browser's six connections until its task ends, and the page needs some to stay current. */
const AT_ONCE = 3;
const SHOWN = 200; // results

/** What can be done to each of several domains. */
interface Job {
  label: string;
  text: string;
  danger?: boolean;
  fields?: Field[];
  concerns: (domain: Domain, values: Values) => boolean;
  command: (name: string, values: Values) => string;
  run: (name: string, values: Values) => Promise<Reply>;
}

/** Has the number of the task if that has not ended within the time to wait. */
type Reply = { task?: number };

const jobOf = (action: Action): Job => ({
  label: action.label,
  text: action.warning ?? "The action runs on a few domains at a time.",
  danger: action.name === "destroy",
  concerns: (domain) => possible(action, domain),
  command: (name) => command(action.name, name),
  run: (name) => post(awaited("domains", name, action.name)),
});

function jobs(): Job[] {
  const online = hosts.value.filter((host) => host.state === "online").map((host) => [host.name]);
  return [
    ...actions.map(jobOf),
    {
      label: "Migrate",
      text: "The guests keep running. Those that are on the destination already stay there.",
      fields: [
        { name: "host", label: "Destination", optional: true, options: [["", "The best host for each"], ...online] },
      ],
      concerns: (domain, { host }) =>
        domain.state === "running" && domain.host !== host && may("migrate", { domain: domain.name }),
      command: (name, { host }) => command("migrate", name, ...(host ? [host] : [])),
      run: (name, { host }) => post(awaited("domains", name, "migrate"), { destination: host }),
    },
    {
      label: "Snapshot",
      text: "Each domain gets a snapshot of its disks. The snapshots are not taken at the same moment.",
      fields: [{ name: "name", label: "Name of the snapshots", example: "before-upgrade" }],
      concerns: (domain) => may("snapshot", { domain: domain.name }),
      command: (name, values) => command("snapshot", "create", name, values.name || "NAME"),
      run: (name, values) => post(awaited("domains", name, "snapshots"), { name: values.name }),
    },
    {
      label: "Set labels",
      text: "Other labels stay. Rules, roles and backup plans can select domains by their labels.",
      fields: [labelsField],
      concerns: () => may("cluster"),
      command: (name, { labels }) => command("label", name, ...splitList(labels!)),
      run: (name, { labels }) => post(awaited("domains", name, "labels"), { labels: splitList(labels!) }),
    },
    {
      label: "Delete",
      text: "The domains are deleted; their volumes stay.",
      danger: true,
      concerns: (domain) => domain.host === "" && domain.state !== "waiting" && may("create", { domain: domain.name }),
      command: (name) => command("undefine", name),
      run: (name) => post(awaited("domains", name), {}, "DELETE"),
    },
  ];
}

// ---- the results

interface Result {
  name: string;
  state: "waiting" | "done" | "failed";
  text?: string;
}

const results = signal<{ label: string; list: Result[] } | null>(null);

async function runAll(job: Job, names: string[], values: Values) {
  const list = names.map((name): Result => ({ name, state: "waiting" }));
  let next = 0;
  async function work() {
    for (let item = list[next++]; item; item = list[next++]) {
      try {
        const { task } = await job.run(item.name, values);
        if (task) item.text = `continues as task ${task}`;
        else item.state = "done";
      } catch (error) {
        Object.assign(item, { state: "failed", text: (error as Error).message });
      }
      // A dialog that was closed opens again only for a failure.
      if (results.value?.list === list || item.state === "failed") results.value = { label: job.label, list };
    }
  }
  results.value = { label: job.label, list };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  refresh();
}

/** The dialog with the results of the last action, failures first. */
export function Results() {
  const now = results.value;
  if (!now) return null;
  const done = now.list.filter((item) => item.state === "done").length;
  const failed = now.list.filter((item) => item.state === "failed");
  return (
    <Dialog wide title={`${now.label}: ${done} of ${now.list.length} done`} onClose={() => (results.value = null)}>
      {failed.length > 0 && <p class="refused">It failed for {count(failed.length, "domain")}.</p>}
      <ul class="results" aria-live="polite">
        {[...failed, ...now.list.filter((item) => item.state !== "failed")].slice(0, SHOWN).map((item) => (
          <li key={item.name}>
            <State state={item.state} quiet />
            <b>{item.name}</b>
            <span class="muted">{item.text || item.state}</span>
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

// ---- the question

function JobDialog({ job, chosen, onClose }: { job: Job; chosen: Domain[]; onClose: () => void }) {
  const [values, inputs] = useFields(job.fields ?? []);
  const names = chosen.filter((domain) => job.concerns(domain, values)).map((domain) => domain.name);

  function submit(event: Event) {
    event.preventDefault();
    runAll(job, names, values);
    onClose();
  }

  return (
    <Dialog title={`${job.label}: ${count(names.length, "domain")}`} onClose={onClose}>
      <form onSubmit={submit}>
        <p>{job.text}</p>
        <p class="names" tabIndex={0}>
          {names.join(", ")}
        </p>
        {inputs}
        <Command text={names.map((name) => job.command(name, values)).join("; ")} />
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
  return (
    <div class="actions" role="toolbar" aria-label={`Actions for the domains ${how}`}>
      <span>
        {count(chosen.length, "domain")} {how}
      </span>
      {jobs()
        .filter((job) => chosen.some((domain) => job.concerns(domain, {})))
        .map((job) => (
          <Button key={job.label} onClick={() => setRequested(job)}>
            {job.label}…
          </Button>
        ))}
      <Button offered={!!clear} kind="plain" onClick={clear}>
        Clear
      </Button>
      {requested && <JobDialog job={requested} chosen={chosen} onClose={() => setRequested(undefined)} />}
    </div>
  );
}
