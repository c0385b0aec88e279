// The CPU that guests get, which hosts limit it, and pinning it.
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { ActionButton, Command, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { useResource } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { CpuBaseline, CtlCpuBaselineIs } from "../../api/types";

const levelName = (level?: number) => (level ? `x86-64-v${level}` : "");

function Baseline({ baseline }: { baseline: CpuBaseline }) {
  return (
    <>
      <p>
        Guests of {[baseline.vendor, baseline.accel].filter(Boolean).join(" with ")} get{" "}
        {baseline.model ? (
          <strong>
            {baseline.model}, {levelName(baseline.level)}, {baseline.phys_bits} address bits
          </strong>
        ) : (
          "a CPU that is not known yet"
        )}
        {baseline.pinned && " (pinned)"}
      </p>
      {baseline.flags && <p class="muted">{baseline.flags.split(",").join(" ")}</p>}
      {(baseline.warnings ?? []).map((warning) => (
        <p role="note">Warning: {warning}</p>
      ))}
      <Table columns={["Host", "CPU", "Level", "Address bits", "Nested", "Lacks"]}>
        {(baseline.hosts ?? []).map((host) => (
          <tr key={host.name} data-cpu-of={host.name}>
            <th scope="row">{host.name}</th>
            <td>{host.known ? host.cpu : "not reported yet"}</td>
            <td>{levelName(host.level)}</td>
            <td>{host.phys_bits || ""}</td>
            <td>{host.known && (host.nested ? "yes" : "no")}</td>
            <td>{host.blocker ? `the pinned baseline: ${host.blocker}` : host.missing}</td>
          </tr>
        ))}
      </Table>
    </>
  );
}

export function CpuBaselines() {
  const reply = useResource<CtlCpuBaselineIs>("cluster/cpu-baseline");
  if (!loaded(reply)) return <Loading reply={reply} />;
  const baselines = reply.baselines ?? [];
  if (baselines.length === 0) return null;
  const pinned = baselines.some((baseline) => baseline.pinned);
  const pins = baselines.flatMap((baseline) => baseline.pin || []).join(" ");
  return (
    <section class="panel" aria-label="CPU baseline">
      <h2>CPU baseline</h2>
      {baselines.map((baseline) => (
        <Baseline baseline={baseline} />
      ))}
      <ActionButton
        offered={may("cluster") && pins !== ""}
        title={pinned ? "Unpin the CPU baseline" : "Pin the CPU baseline"}
        command={pinned ? command("cluster", "set", "cpu-baseline=") : command("cpu-baseline", "--pin")}
        run={() => post("cluster", { "cpu-baseline": pinned ? "" : pins }, "PATCH")}
      >
        {pinned ? "Unpin" : "Pin"}
      </ActionButton>
      <Command text={command("cpu-baseline")} />
    </section>
  );
}
