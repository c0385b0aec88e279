// The page of a domain: details and actions.
import { useEffect, useState } from "preact/hooks";
import { actions, command, possible, type Action } from "./actions";
import { awaited, get, pageOf, pathOf, post } from "../../api/api";
import { EventLines } from "../cluster/cluster";
import { Conditions } from "../../components/conditions";
import { Console } from "./console";
import { DomainBackups } from "../backups/domainbackups";
import { EditDialog } from "./edit";
import { DialogButton } from "../../components/form";
import { bytes, clock, duration } from "../../components/format";
import { Hardware } from "./hardware";
import { Export, Life, Resize } from "./life";
import { Figure, moving } from "./move";
import { Notes } from "./notes";
import { act, Button, State } from "../../components/parts";
import { may, type Right } from "../../api/rights";
import { Display } from "./display";
import { Replication } from "./replication";
import { Snapshots } from "./snapshots";
import { domainByName, events, tasks } from "../../api/store";
import type { Domain } from "../../api/types";
import { cpuShare, Graphs, percent, Usage, useUsage } from "../../components/usage";

const ADDRESSES_MS = 10_000; // no event tells that those of a guest have changed

function LifecycleButton({ action: { name, label, warning }, domain }: { action: Action; domain: string }) {
  const title = `${label}: ${domain}`;
  const line = command(name, domain);
  const run = () => post(awaited("domains", domain, name));
  return warning ? (
    <DialogButton
      label={label}
      title={title}
      text={() => warning}
      danger={name === "destroy"}
      command={() => line}
      run={run}
    />
  ) : (
    <Button command={line} kind={name === "start" ? "primary" : undefined} onClick={() => act(title, line, run)}>
      {label}
    </Button>
  );
}

function Actions({ domain }: { domain: Domain }) {
  const [changing, setChanging] = useState(false);
  return (
    <div class="actions" role="toolbar" aria-label={`Actions for ${domain.name}`}>
      {actions
        .filter((action) => possible(action, domain))
        .map((action) => (
          <LifecycleButton key={action.name} action={action} domain={domain.name} />
        ))}
      {domain.state === "running" && (
        <Button
          offered={may("migrate", { domain: domain.name })}
          command={command("migrate", domain.name)}
          onClick={() => (moving.value = { domain: domain.name, host: "" })}
        >
          Migrate…
        </Button>
      )}
      <Button
        offered={may("change", { domain: domain.name })}
        command={command("edit", domain.name)}
        onClick={() => setChanging(true)}
      >
        Edit…
      </Button>
      {domain.state === "running" && <Resize domain={domain} />}
      <Export domain={domain} />
      {domain.host === "" && domain.state !== "waiting" && <Life domain={domain} />}
      {changing && <EditDialog name={domain.name} runs={domain.host !== ""} onClose={() => setChanging(false)} />}
    </div>
  );
}

// ---- tabs

/** What was changed for the next start. */
function Pending({ domain }: { domain: Domain }) {
  const text = ([key, value]: [string, unknown]) => {
    const name = key.replace(/_bytes$/, "").replaceAll("_", " ");
    return key.endsWith("_bytes")
      ? `${name} ${bytes(Number(value))}`
      : typeof value === "object"
        ? name
        : `${name} ${value}`;
  };
  const changes = Object.entries(domain.pending ?? {});
  return changes.length > 0 ? <p class="state busy">From its next start: {changes.map(text).join(", ")}</p> : null;
}

function Overview({ domain }: { domain: Domain }) {
  const history = events.value.filter((event) => event.subject === `domain ${domain.name}`);
  const reply = useUsage(pathOf("domains", domain.name), "1h");
  const usage = reply instanceof Error ? undefined : reply;
  const cpu = usage && cpuShare(usage, "cpu_percent").at(-1);
  const run = domain.run;
  const ballooned = domain.max_memory_bytes > domain.memory_bytes;
  return (
    <>
      <dl class="figures panel">
        <Figure
          name="Memory"
          value={bytes(domain.memory_bytes) + (ballooned ? ` of ${bytes(domain.max_memory_bytes)}` : "")}
        />
        {run && <Figure name="Free page reporting" value={run.free_page_reporting ? "on" : "off"} />}
        <Figure name="vCPUs" value={String(domain.vcpus)} />
        {domain.host && <Figure name="CPU usage" value={cpu == null ? "–" : percent(cpu)} />}
        {!!domain.guest_addresses?.length && <Figure name="IP addresses" value={domain.guest_addresses.join(", ")} />}
        <Figure name="Uptime" value={domain.up_since_ms ? duration(Date.now() - domain.up_since_ms) : "–"} />
        {!!run?.cpu_level && <Figure name="CPU" value={`${run.cpu_model}, x86-64-v${run.cpu_level}`} />}
        {run && <Figure name="QEMU" value={`${run.qemu_version}, ${run.accel === "kvm" ? "KVM" : "emulated"}`} />}
        <Figure name="After a host failure" value={domain.ha ? "restarts" : "stays down"} />
        {!!domain.labels?.length && <Figure name="Labels" value={domain.labels.join(" ")} />}
        {domain.project && <Figure name="Project" value={domain.project} />}
        <Figure name="Created" value={clock(domain.created_ms)} />
      </dl>
      <Pending domain={domain} />
      <Notes domain={domain} />
      <div class="two even">
        <Hardware domain={domain} />
        <Snapshots domain={domain.name} runs={domain.host !== ""} list={domain.snapshots ?? []} />
      </div>
      <Replication domain={domain} />
      {usage?.measured_s.some(Boolean) && <Graphs usage={usage} name={domain.name} first={3} />}
      <section class="panel" aria-label="History">
        <h2>History</h2>
        <EventLines list={history.slice(-12).reverse()} />
        {history.length === 0 && <p class="muted">No recent events</p>}
      </section>
    </>
  );
}

const tabs: { path: string; title: string; right?: Right }[] = [
  { path: "", title: "Overview" },
  { path: "usage", title: "Usage" },
  { path: "console", title: "Console", right: "console" },
  { path: "display", title: "Display", right: "console" },
  { path: "backups", title: "Backups", right: "snapshot" },
];

export function DomainPage({ name, tab: wanted = "" }: { name: string; tab?: string }) {
  const known = domainByName.value.get(name);
  const [whole, setWhole] = useState<Domain>();
  useEffect(() => {
    const read = () => get<Domain>(pathOf("domains", name)).then(setWhole, () => setWhole(undefined));
    const timer = setInterval(read, ADDRESSES_MS);
    read();
    return () => clearInterval(timer);
  }, [name, tasks.value, events.value]);
  if (!known) return <p class="empty">Domain {name} does not exist.</p>;
  const domain = {
    ...known,
    spec: whole?.spec,
    snapshots: whole?.snapshots,
    pending: whole?.pending,
    guest_addresses: whole?.guest_addresses ?? null,
  };
  const offered = tabs.filter(({ right }) => !right || may(right, { domain: name }));
  const tab = offered.some(({ path }) => path === wanted) ? wanted : "";
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <State state={domain.state} />
        {domain.host && <span class="muted">on {domain.host}</span>}
        <Actions domain={domain} />
      </header>
      {domain.reason && <p class="muted">{domain.reason}</p>}
      <Conditions panel list={domain.conditions} />
      <nav class="tabs" aria-label={`Views of ${name}`}>
        {offered.map((part) => (
          <a href={pageOf(name, part.path)} aria-current={part.path === tab ? "page" : undefined}>
            {part.title}
          </a>
        ))}
      </nav>
      {tab === "console" ? (
        <Console domain={name} />
      ) : tab === "display" && whole && !whole.spec?.displays?.some((one) => one.vnc) && !whole.pending?.displays ? (
        <p class="empty">
          {name} has no display. To give it one at its next start: <code>{command("edit", name, "vnc=1")}</code>
        </p>
      ) : tab === "display" ? (
        <Display domain={name} />
      ) : tab === "usage" ? (
        <Usage path={pathOf("domains", name)} name={name} command={command("top", name)} />
      ) : tab === "backups" ? (
        <DomainBackups domain={domain} />
      ) : (
        <Overview domain={domain} />
      )}
    </>
  );
}
