// Findings with their buttons, and the running tasks: for the header, the first page and the page of a host.
import { useState } from "preact/hooks";
import { overview, running } from "../api/store";
import type { Finding, Task } from "../api/types";
import { FindingList } from "../components/findings";
import { lazy } from "../components/lazy";
import { Bar, Button } from "../components/parts";
import { CancelTask } from "../components/taskprogress";
import { moving } from "../pages/domains/move";

const RemedyButton = lazy(() => import("./remedies"), "RemedyButton", { optional: true });

const FINDINGS = 5;
const TASKS = 8;

/** total: of which `list` has the first ones. atObject: as for a RemedyButton. */
export function Findings({
  list,
  total = list.length,
  atObject,
}: {
  list: Finding[];
  total?: number;
  atObject?: boolean;
}) {
  const [all, setAll] = useState(false);
  const shown = all ? list : list.slice(0, FINDINGS);
  if (total === 0) return null;
  return (
    <>
      <FindingList list={shown} button={(finding) => <RemedyButton finding={finding} atObject={atObject} />} />
      {shown.length < total && (
        <p class="muted">
          {shown.length < list.length ? (
            <Button onClick={() => setAll(true)}>Show {list.length - shown.length} more</Button>
          ) : (
            `'clusterctl cluster verify' lists ${total - shown.length} more.`
          )}
        </p>
      )}
    </>
  );
}

/** What is broken now. */
export function PresentProblems() {
  const { findings = [], problem_count } = overview.value ?? {};
  return <Findings list={findings.filter((finding) => !finding.risk)} total={problem_count} />;
}

/** What would make the next failure worse. */
export function Risks() {
  const { findings = [], risk_count } = overview.value ?? {};
  return <Findings list={findings.filter((finding) => finding.risk)} total={risk_count} />;
}

export function doneShare({ progress }: Task): number {
  return progress?.total_bytes ? 1 - progress.remaining_bytes / progress.total_bytes : 0;
}

export function RunningTasks() {
  const list = running.value;
  return (
    <ul class="tasks">
      {list.slice(0, TASKS).map((task) => (
        <li key={task.id}>
          <span>
            {task.kind} <b>{task.domain || task.volume || task.repository}</b>{" "}
            {task.destination && `→ ${task.destination}`}
          </span>
          {task.kind === "migrate" ? (
            <Button
              kind="plain"
              onClick={() => (moving.value = { domain: task.domain, host: task.destination, task: task.id })}
            >
              <Bar share={doneShare(task)} label="Show the progress" />
            </Button>
          ) : (
            <span class="muted">{task.stage}</span>
          )}
          <CancelTask id={task.id} />
        </li>
      ))}
      {list.length > TASKS && (
        <li>
          <a href="#/tasks">and {list.length - TASKS} more</a>
        </li>
      )}
    </ul>
  );
}
