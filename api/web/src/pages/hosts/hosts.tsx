// The hosts side by side: state, load, versions, what is wrong with each, and its labels and fencing.
import { command, splitList } from "../domains/actions";
import { AddHost } from "./addhost";
import { pathOf, post } from "../../api/api";
import { CpuBaselines } from "./cpus";
import { FenceList } from "./fencelist";
import { Fencing } from "./fencing";
import { Links } from "./links";
import { Conditions } from "../../components/conditions";
import { DialogButton, labelsField } from "../../components/form";
import { bytes, count } from "../../components/format";
import { Bar, Command, State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { hosts, overview, places } from "../../api/store";
import type { Host } from "../../api/types";
import { OfferButton } from "../../components/offer";
import { listOf } from "../../frame/inventory";
import { Findings } from "../../frame/problems";
import { Chips } from "../cluster/cluster";
import { History } from "../cluster/history";
import { hostActions, ModeButtons } from "./hostactions";
import { Usage } from "../../components/usage";

const findingsOf = (host: Host) =>
  (overview.value?.findings ?? []).filter(({ subject }) => subject === `host ${host.name}`);

/** Promotes a worker, or demotes a member. */
function ChangeRole({ host }: { host: Host }) {
  const promote = host.role === "worker" || host.role === "demoting";
  const verb = promote ? "promote" : "demote";
  const caption = promote ? "Promote" : "Demote";
  return (
    <DialogButton
      offered={may("cluster")}
      plain
      label={caption}
      opener={caption}
      title={`Make ${host.name} a ${promote ? "member, which votes" : "worker, which has no vote"}`}
      command={() => command("host", verb, host.name)}
      run={() => post(pathOf("hosts", host.name, verb))}
    />
  );
}

/** alone: on the page of this host. */
function HostRow({ host, alone }: { host: Host; alone: boolean }) {
  const online = host.state === "online";
  const used = host.memory_bytes - (host.memory_free_bytes ?? 0);
  const problems = alone ? [] : findingsOf(host);
  return (
    <tr data-host={host.name}>
      <th scope="row">
        <div>
          <a href={`#/${pathOf("hosts", host.name)}`}>{host.name}</a>
        </div>
        <span class="muted">{host.address}</span>
      </th>
      <td>
        <State state={host.state} />{" "}
        <span class="muted">
          {[host.leader && "leader", host.role !== "member" && host.role, host.mode !== "active" && host.mode]
            .filter(Boolean)
            .join(", ")}
        </span>
        {[!online && host.reason, ...problems.map((finding) => finding.text)].filter(Boolean).map((text) => (
          <p class="muted">{text}</p>
        ))}
      </td>
      <td>
        {online && `${bytes(used)} of ${bytes(host.memory_bytes)}`}
        {online && <Bar share={used / host.memory_bytes} label={`Memory in use on ${host.name}`} />}
      </td>
      <td>{online && `${(host.cpus_busy ?? 0).toFixed(1)} of ${host.cpus} CPUs`}</td>
      <td>
        <a href={listOf(`host:${host.name}`)}>{count(host.domains, "domain")}</a>
      </td>
      <td>
        Gantry {host.version}, QEMU {host.qemu_version}{" "}
        <span class="muted">{host.accel === "tcg" ? "emulated" : host.accel}</span>
        {host.missing_components.length > 0 && (
          <p class="muted">Optional, and missing: {host.missing_components.join(", ")}</p>
        )}
      </td>
      <td>{(host.labels ?? []).join(" ")}</td>
      <td class="actions">
        <DialogButton
          offered={may("cluster")}
          plain
          label="Save"
          opener="Labels"
          title={`Set labels of ${host.name}`}
          fields={[labelsField]}
          command={({ labels }) => command("host", "label", host.name, ...splitList(labels!))}
          run={({ labels }) => post(pathOf("hosts", host.name, "labels"), { labels: splitList(labels!) })}
        />
        <Fencing host={host} />
        {alone && <ChangeRole host={host} />}
      </td>
    </tr>
  );
}

function HostTable({ list, alone = false }: { list: Host[]; alone?: boolean }) {
  return (
    <section class="panel" aria-label="Hosts">
      <Table columns={["Host", "State", "Memory", "Load", "Domains", "Versions", "Labels", ""]}>
        {list.map((host) => (
          <HostRow key={host.name} host={host} alone={alone} />
        ))}
      </Table>
      <Command text={command("host", "list")} />
    </section>
  );
}

function HostPage({ name }: { name: string }) {
  const host = hosts.value.find((one) => one.name === name);
  if (!host) return <p class="empty">Host {name} does not exist.</p>;
  const problems = findingsOf(host).filter(({ kind }) => !host.conditions.some(({ type }) => type === kind));
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <div class="actions">
          <ModeButtons host={host} />
          <OfferButton offer={hostActions(host).delete} />
        </div>
      </header>
      <Conditions panel list={host.conditions} />
      {problems.length > 0 && (
        <section class="panel" aria-label="Problems">
          <Findings list={problems} atObject />
        </section>
      )}
      <HostTable list={[host]} alone />
      <section class="panel" aria-label="Domains">
        <h2>Domains</h2>
        <Chips list={places.value.onHost.get(name) ?? []} more={`host:${name}`} flowing />
      </section>
      <History subject={`host ${name}`} />
      <Usage path={pathOf("hosts", name)} name={name} command={command("top", "--of-host", name)} />
      <Links shown={[host]} />
    </>
  );
}

/** find: the name of a host, for the page of that one. */
export function HostsPage({ find }: { find?: string }) {
  if (find) return <HostPage name={find} />;
  return (
    <>
      <header class="title">
        <h1>Hosts</h1>
        <div class="actions">
          <AddHost />
        </div>
      </header>
      <HostTable list={hosts.value} />
      <Links shown={hosts.value} />
      <FenceList />
      <CpuBaselines />
    </>
  );
}
