// A task while it runs, and how it has ended.
import { useEffect, useState } from "preact/hooks";
import { command } from "../pages/domains/actions";
import { get, post } from "../api/api";
import { bytes } from "./format";
import { act, Bar, Button, State } from "./parts";
import { may } from "../api/rights";
import { tasks } from "../api/store";
import type { Task } from "../api/types";

const POLL_MS = 250;

interface Sample {
  at: number;
  remaining: number;
  dirtied: number;
  sent: number;
}

/** Follows a task until it has ended, with samples of its progress. */
export function useTask(id: number): [Task | undefined, Sample[]] {
  const [task, setTask] = useState<Task>();
  const [samples, setSamples] = useState<Sample[]>([]);
  useEffect(() => {
    let timer = 0;
    async function poll() {
      const now = await get<Task>(`tasks/${id}`).catch(() => undefined);
      if (timer < 0) return;
      const p = now?.progress;
      if (now) setTask(now);
      if (p && p.total_bytes)
        setSamples((known) => [
          ...known,
          {
            at: p.elapsed_ms / 1000,
            remaining: p.remaining_bytes,
            dirtied: p.dirty_rate_bytes_per_s,
            sent: p.throughput_bytes_per_s,
          },
        ]);
      if (!now || now.state === "running") timer = window.setTimeout(poll, POLL_MS);
    }
    poll();
    return () => {
      clearTimeout(timer);
      timer = -1;
    };
  }, [id]);
  return [task, samples];
}

export function CancelTask({ id }: { id: number }) {
  const line = command("task", "cancel", String(id));
  const task = tasks.value.find((one) => one.id === id);
  const on = task?.domain ? { domain: task.domain } : { pool: task?.volume.split("/")[0] };
  return (
    <Button
      offered={may("operate", on)}
      command={line}
      onClick={() => act(`Cancel task ${id}`, line, () => post(`tasks/${id}/cancel`))}
    >
      Cancel task
    </Button>
  );
}

/** What the user has to know about the result. */
export function TaskNotes({ task }: { task: Task }) {
  if (task.notes.length === 0) return null;
  return (
    <ul class="task-notes" aria-label={`Notes of task ${task.id}`}>
      {task.notes.map((note) => (
        <li>{note}</li>
      ))}
    </ul>
  );
}

/** meanwhile: shown only while the task runs. */
export function TaskProgress({ id, done, meanwhile }: { id: number; done?: string; meanwhile?: string }) {
  const [task] = useTask(id);
  if (!task) return <p class="muted">Starting…</p>;
  const progress = task.progress;
  const total = progress?.total_bytes ?? 0;
  const copied = total - (progress?.remaining_bytes ?? 0);
  return (
    <div class="task-progress" data-state={task.state} role="status">
      <p class="route">
        <State state={task.state} quiet />
        {task.state === "running"
          ? `${task.stage || progress?.note || "running"}${total ? `: ${bytes(copied)} of ${bytes(total)}` : ""}`
          : task.reason || done || "Done"}
      </p>
      <TaskNotes task={task} />
      {task.state === "running" && meanwhile && <p class="muted">{meanwhile}</p>}
      {task.state === "running" && (
        <div class="inline">
          <Bar share={total ? copied / total : 0} label={`Progress of task ${id}`} />
          <CancelTask id={id} />
        </div>
      )}
    </div>
  );
}
