// Lists the fence devices of all hosts, and tests whether they answer (docs/admin/fencing.md).
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { paramsText } from "./fencedevices";
import { duration } from "../../components/format";
import { Button, Command, Dialog, State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { useResponse, useList } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { FenceDevices, FenceTest } from "../../api/types";

function TestDialog({ host, onClose }: { host: string; onClose: () => void }) {
  const result = useResponse(() => post<FenceTest>(pathOf("hosts", host, "fence", "test")), [host]);
  return (
    <Dialog wide title={`Test of the fence devices of ${host}`} onClose={onClose}>
      <div role="status">
        {!result && <p class="muted">Asking each device for the host's power state…</p>}
        {result instanceof Error && <p class="refused">{result.message}</p>}
        {result && !(result instanceof Error) && (
          <ul class="findings">
            {result.steps.map((step) => (
              <li>
                <State state={step.ok ? "ok" : "failed"} quiet />
                <span>
                  <b>{step.agent}</b>, level {step.level}: {step.text}{" "}
                  <span class="muted">{duration(step.took_ms)}</span>
                </span>
              </li>
            ))}
          </ul>
        )}
      </div>
      <p class="muted">This test switches nothing. To switch a host without domains off and on, run on another host:</p>
      <Command text={command("fence", "test", host, "--really", "--yes")} />
      <footer>
        <Button onClick={onClose}>Done</Button>
      </footer>
    </Dialog>
  );
}

export function FenceList() {
  const list = useList<FenceDevices>("fence-devices");
  const [tested, setTested] = useState("");
  if (!loaded(list)) return <Loading reply={list} />;
  return (
    <section class="panel" aria-label="Fence devices">
      <h2>Fence devices</h2>
      <Table columns={["Host", "Devices by level", ""]}>
        {list.map(({ host, devices }) => (
          <tr key={host} data-fence={host}>
            <th scope="row">{host}</th>
            <td>
              {devices.map((device) => (
                <p>
                  {device.level}: {device.agent} <span class="muted">{paramsText(device)}</span>
                </p>
              ))}
              {devices.length === 0 && (
                <span class="muted">None: if it fails, somebody must confirm that it is off.</span>
              )}
            </td>
            <td class="actions">
              <Button
                kind="plain"
                offered={devices.length > 0 && may("hosts")}
                command={command("fence", "test", host)}
                onClick={() => setTested(host)}
              >
                Test…
              </Button>
            </td>
          </tr>
        ))}
      </Table>
      <Command text={command("fence", "list")} />
      {tested && <TestDialog host={tested} onClose={() => setTested("")} />}
    </section>
  );
}
