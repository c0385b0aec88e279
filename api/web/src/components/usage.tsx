// The usage history of a domain or a host, as graphs.
import { useEffect, useState } from "preact/hooks";
import { get, Problem } from "../api/api";
import { bytes, duration } from "./format";
import { Command } from "./parts";
import { Plot, type Line } from "./plot";
import { Loading } from "./loading";
import type { Figures, UsageHistory } from "../api/types";

const REFRESH_MS = 10_000;
export const RANGES = { Hour: "1h", Day: "1d", Week: "7d", Month: "31d", Year: "366d" };

const rounded = (unit: string) => (n: number) => `${+n.toPrecision(3)}${unit}`;
const rate = (n: number) => `${bytes(n)}/s`;
export const percent = rounded(" %");

/** In percent of all its CPUs; the API counts each CPU as 100. */
export function cpuShare(usage: UsageHistory, key: "cpu_percent" | "cpu_peak_percent") {
  return usage[key].map((value, i) => (value === null ? null : value / usage.cpus[i]!));
}

function graphs(usage: UsageHistory): { title: string; lines: Line[]; decimal?: boolean }[] {
  const pair = (format: Line["format"], keys: Record<string, Figures>) =>
    Object.entries(keys).map(([name, key], i) => ({ name, values: usage[key], format, fill: i === 0 }));
  const cpu = [
    { name: "Average", values: cpuShare(usage, "cpu_percent"), format: percent, fill: true },
    { name: "Peak", values: cpuShare(usage, "cpu_peak_percent"), format: percent },
  ];
  return [
    { title: "CPU", lines: usage.step_s > 10 ? cpu : cpu.slice(0, 1), decimal: true },
    { title: "Memory", lines: pair(bytes, { "Used on the host": "memory_used_bytes", Size: "memory_bytes" }) },
    { title: "Network", lines: pair(rate, { Received: "net_received_bytes_per_s", Sent: "net_sent_bytes_per_s" }) },
    {
      title: "Disk throughput",
      lines: pair(rate, { Read: "disk_read_bytes_per_s", Written: "disk_written_bytes_per_s" }),
    },
    {
      title: "Disk operations",
      lines: pair(rounded("/s"), { Reads: "disk_reads_per_s", Writes: "disk_writes_per_s" }),
      decimal: true,
    },
    {
      title: "Disk latency",
      lines: pair(rounded(" ms"), { Reads: "disk_read_latency_ms", Writes: "disk_write_latency_ms" }),
      decimal: true,
    },
  ];
}

/** Reads a history again and again. path: of a domain or a host. */
export function useUsage(path: string, since: string): UsageHistory | Problem | undefined {
  const [usage, setUsage] = useState<UsageHistory | Problem>();
  useEffect(() => {
    const abort = new AbortController();
    const show = (value: UsageHistory | Problem) => abort.signal.aborted || setUsage(value);
    const read = () => get<UsageHistory>(`${path}/usage?since=${since}`, abort.signal).then(show, show);
    const timer = setInterval(() => document.hidden || read(), REFRESH_MS);
    read();
    return () => (abort.abort(), clearInterval(timer));
  }, [path, since]);
  return usage;
}

/** first: only so many of the graphs. */
export function Graphs({ usage, name, first }: { usage: UsageHistory; name: string; first?: number }) {
  const x = usage.time_ms.map((ms) => ms / 1000);
  if (!usage.measured_s.some(Boolean)) return <p class="empty">Nothing was measured of {name} in this time.</p>;
  return (
    <div class="graphs" key={usage.step_s} data-step={usage.step_s}>
      {graphs(usage)
        .slice(0, first)
        .map(({ title, lines, decimal }) => (
          <section class="panel" aria-label={title}>
            <h2>{title}</h2>
            <Plot label={`${title} of ${name} over time`} x={x} lines={lines} decimal={decimal} dates />
          </section>
        ))}
    </div>
  );
}

/** command: shows the same on the command line. */
export function Usage({ path, name, command }: { path: string; name: string; command: string }) {
  const [since, setSince] = useState(RANGES.Hour);
  const reply = useUsage(path, since);
  const usage = reply instanceof Error ? undefined : reply;
  return (
    <>
      <div class="actions" role="group" aria-label="Time range">
        {Object.entries(RANGES).map(([title, range]) => (
          <button
            class={range === since ? "primary" : ""}
            aria-pressed={range === since}
            onClick={() => setSince(range)}
          >
            {title}
          </button>
        ))}
        {usage && <span class="muted">Averages of {duration(usage.step_s * 1000)}. Gaps are times without data.</span>}
      </div>
      <Loading reply={reply} />
      {usage?.note && <p class="state busy">{usage.note}</p>}
      {usage && <Graphs usage={usage} name={name} />}
      <Command text={`${command} --since ${since}`} />
    </>
  );
}
