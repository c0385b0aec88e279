// The first tab of a domain: how to reach it, how it is protected, and what it consists of.
import type { ComponentChildren } from "preact";
import { pageOf, pathOf } from "../../api/api";
import { may } from "../../api/rights";
import { seesCluster, useList } from "../../api/store";
import type { DomainInFull, Network, Spec, Volume } from "../../api/types";
import { bytes, clock, count, duration } from "../../components/format";
import { Loaded } from "../../components/loading";
import { Command } from "../../components/parts";
import { Graphs, useUsage } from "../../components/usage";
import { History } from "../cluster/history";
import { Hardware } from "./hardware";
import { Preview } from "./preview";
import { Replication } from "./replication";
import { Snapshots } from "./snapshots";
import { sshLogin } from "./sshlogin";
import { backupFailure, cpuUsage, lastBackup, replicaSummary } from "./summary";

type Props = { domain: DomainInFull };

/** Leaves out the facts without a value. */
function Facts({ title, facts }: { title: string; facts: Record<string, ComponentChildren> }) {
  return (
    <section class="panel" aria-label={title}>
      <h2>{title}</h2>
      <dl class="domain-facts">
        {Object.entries(facts)
          .filter(([, value]) => value)
          .map(([name, value]) => (
            <div key={name} data-fact={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
      </dl>
    </section>
  );
}

function firmwareOf(spec: Spec): string {
  if (["uefi", "ovmf"].includes(spec.firmware)) return spec.secure_boot ? "UEFI, Secure Boot" : "UEFI";
  return spec.kernel || spec.bootloader ? "direct kernel boot" : "BIOS";
}

function Addresses({ domain: { addresses, macs, host } }: Props) {
  const unknown = host ? "unknown: no guest agent reports them" : "unknown while it is stopped";
  if (addresses.length > 0) return <>{addresses.join(", ")}</>;
  return <span class="muted">{macs.length > 0 ? unknown : "none: it has no NIC"}</span>;
}

function Details({ domain }: Props) {
  const { run, memory_bytes, max_memory_bytes } = domain;
  const usage = cpuUsage(domain);
  const facts = {
    "IP addresses": <Addresses domain={domain} />,
    CPU: count(domain.vcpus, "vCPU") + (usage === null ? "" : `, ${usage} % used`),
    "CPU model": run?.cpu_level && `${run.cpu_model}, x86-64-v${run.cpu_level}`,
    Memory: bytes(memory_bytes) + (max_memory_bytes > memory_bytes ? ` of ${bytes(max_memory_bytes)}` : ""),
    "Free page reporting": run && (run.free_page_reporting ? "on" : "off"),
    Firmware: firmwareOf(domain.spec),
    QEMU: run && `${run.qemu_version}, ${run.accel === "kvm" ? "KVM" : "emulated"}`,
    Uptime: domain.up_since_ms && duration(Math.max(0, Date.now() - domain.up_since_ms)),
    Created: clock(domain.created_ms),
    Labels: domain.labels.join(" "),
    Project: domain.project,
  };
  return <Facts title="Details" facts={facts} />;
}

function Protection({ domain }: Props) {
  const volumes = useList<Volume>("volumes");
  const link = (offered: boolean, href: string, text: string) => (offered ? <a href={href}>{text}</a> : text);
  const failure = backupFailure(domain);
  const sets = domain.firewall_sets.join(", ") || "none: all connections are allowed";
  const facts = {
    "After a host failure": domain.ha ? "restarts" : "stays down",
    "Last backup": link(may("snapshot", { domain: domain.name }), pageOf(domain.name, "backups"), lastBackup(domain)),
    "Failed backup": failure && <span class="bad">{failure}</span>,
    Replicas: <Loaded reply={volumes}>{(list) => replicaSummary(domain, list)}</Loaded>,
    "Firewall rule sets": link(seesCluster.value, "#/firewall", sets),
    Deletion: domain.protected ? "protected against deletion" : "allowed",
  };
  return <Facts title="Protection" facts={facts} />;
}

function Login({ domain }: Props) {
  const networks = useList<Network>("networks");
  const show = (list: Network[]) => {
    const { line, hints } = sshLogin(domain.spec, list);
    return (
      <>
        <Command text={line} />
        <p class="muted">{hints.join(" ")}</p>
      </>
    );
  };
  return (
    <section class="panel" aria-label="Log in">
      <h2>Log in</h2>
      <Loaded reply={networks}>{show}</Loaded>
    </section>
  );
}

/** What was changed for the next start. */
function Pending({ domain }: Props) {
  const text = ([key, value]: [string, unknown]) => {
    const name = key.replace(/_bytes$/, "").replaceAll("_", " ");
    if (key.endsWith("_bytes")) return `${name} ${bytes(Number(value))}`;
    return typeof value === "object" ? name : `${name} ${value}`;
  };
  const changes = Object.entries(domain.pending);
  return changes.length > 0 ? <p class="state busy">From its next start: {changes.map(text).join(", ")}</p> : null;
}

export function Overview({ domain }: Props) {
  const { name, spec } = domain;
  const usage = useUsage(pathOf("domains", name), "1h");
  return (
    <>
      <Pending domain={domain} />
      <div class="domain-summary">
        {may("console", { domain: name }) && <Preview domain={domain} />}
        <Details domain={domain} />
        <Protection domain={domain} />
      </div>
      {domain.state === "running" && !!spec.cloud_init?.ssh_keys.length && spec.nics.length > 0 && (
        <Login domain={domain} />
      )}
      {spec.notes && (
        <section class="panel" aria-label="Notes">
          <h2>Notes</h2>
          <p class="lines">{spec.notes}</p>
        </section>
      )}
      <div class="two even">
        <Hardware domain={domain} />
        <Snapshots domain={name} runs={domain.host !== ""} list={domain.snapshots} />
      </div>
      <Replication domain={domain} />
      <Loaded reply={usage}>
        {(hour) => hour.measured_s.some(Boolean) && <Graphs usage={hour} name={name} first={3} />}
      </Loaded>
      <History subject={`domain ${name}`} />
    </>
  );
}
