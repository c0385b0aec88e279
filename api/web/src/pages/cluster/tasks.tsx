// The tasks of the cluster, the running ones first, then the newest.
import { command } from "../domains/actions";
import { byText } from "../../components/actor";
import { clock, duration } from "../../components/format";
import { Command, State, Table } from "../../components/parts";
import { tasks } from "../../api/store";
import { CancelTask, TaskNotes } from "../../components/taskprogress";
import type { Task } from "../../api/types";

const subjectOf = (task: Task) => task.domain || task.volume || task.repository;

export function TasksPage() {
  const list = [...tasks.value].sort((a, b) => +(b.state === "running") - +(a.state === "running") || b.id - a.id);
  return (
    <>
      <header class="title">
        <h1>Tasks</h1>
      </header>
      <section class="panel" aria-label="Tasks">
        <Table columns={["Task", "By", "Began", "Duration", "State", ""]}>
          {list.map((task) => (
            <tr key={task.id} data-task={task.id}>
              <th scope="row">
                <span class="muted">{task.id}</span> {task.kind} <b>{subjectOf(task)}</b>{" "}
                {task.kind === "migrate" && `→ ${task.destination}`}
              </th>
              <td>{task.by ? byText(task.by) : "–"}</td>
              <td>{clock(task.created_ms)}</td>
              <td>{duration(Math.max(0, (task.ended_ms || Date.now()) - task.created_ms))}</td>
              <td>
                <State state={task.state} />{" "}
                <span class="muted">{task.state === "running" ? task.stage : task.reason}</span>
                <TaskNotes task={task} />
              </td>
              <td class="actions">{task.state === "running" && <CancelTask id={task.id} />}</td>
            </tr>
          ))}
        </Table>
        <Command text={command("task", "list")} />
      </section>
    </>
  );
}
