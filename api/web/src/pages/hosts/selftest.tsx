// Starts the self-test of the cluster, and shows the steps of the last one.
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { DialogButton, type DialogButtonProps } from "../../components/form";
import { clock, duration } from "../../components/format";
import { State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, tasks } from "../../api/store";
import { CancelTask } from "../../components/taskprogress";
import type { SelftestStepView as Step, Task } from "../../api/types";

const TITLES: Record<string, string> = {
  query_fence: "Query the fence device",
  create_volume: "Create a volume",
  start: "Start the guest",
  verify: "Verify the guest",
  migrate: "Migrate",
  failover: "Fail over",
  power_on: "Switch on",
  clean_up: "Clean up",
};

function StepRow({ step }: { step: Step }) {
  const passed = step.state === "passed";
  return (
    <tr>
      <th scope="row">
        {TITLES[step.action] ?? step.action} <b>{step.pool || step.host}</b>
      </th>
      <td>
        <State state={passed ? "ok" : step.state} /> <span class="muted">{step.text}</span>
      </td>
      <td>{passed && duration(step.took_ms)}</td>
      <td>{step.downtime_ms > 0 && duration(step.downtime_ms)}</td>
    </tr>
  );
}

function Result({ task }: { task: Task }) {
  return (
    <>
      <p role="status">
        Test of {clock(task.created_ms)}: <State state={task.state} />
      </p>
      <Table columns={["Step", "Result", "Duration", "Downtime"]}>
        {task.steps?.map((step, at) => (
          <StepRow key={at} step={step} />
        ))}
      </Table>
    </>
  );
}

export function runSelftest(): DialogButtonProps {
  const choices = [["", "None"], ...hosts.value.map((host) => [host.name, host.name])];
  return {
    label: "Run the self-test",
    title: "Run the self-test",
    offered: may("hosts"),
    text: ({ fence }) =>
      fence
        ? `This cuts the power of ${fence} without a shutdown, and switches it on again.`
        : "Your domains are not touched. The guest and its volumes are removed afterwards.",
    fields: [{ name: "fence", label: "Host to switch off for a failover", options: choices, optional: true }],
    command: ({ fence }) => command("cluster", "selftest", ...(fence ? ["--fence", fence, "--yes"] : [])),
    run: ({ fence }) => post("cluster/selftest", { fence_host: fence }),
  };
}

export function Selftest() {
  const last = tasks.value.filter((task) => task.kind === "selftest").sort((a, b) => b.id - a.id)[0];
  return (
    <section class="panel" aria-label="Self-test">
      <h2>Self-test</h2>
      <p class="muted">
        The fence devices are queried. A small guest writes to each shared pool, migrates round all hosts, and verifies
        its memory and disks.
      </p>
      {last && <Result task={last} />}
      <div class="actions">
        {last?.state === "running" ? <CancelTask id={last.id} /> : <DialogButton {...runSelftest()} />}
      </div>
    </section>
  );
}
