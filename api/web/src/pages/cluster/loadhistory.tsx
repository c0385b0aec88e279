// The load of several hosts over time, in one graph.
import { useState } from "preact/hooks";
import { pathOf } from "../../api/api";
import type { UsageHistory } from "../../api/types";
import { all, loaded, Loading } from "../../components/loading";
import { Plot } from "../../components/plot";
import { cpuShare, percent, RANGES, useUsage } from "../../components/usage";

const MEASURES: Record<string, (usage: UsageHistory) => (number | null)[]> = {
  CPU: (usage) => cpuShare(usage, "cpu_percent"),
  Memory: (usage) => usage.memory_used_bytes.map((used, i) => used && (100 * used) / usage.memory_bytes[i]!),
};

/** It has a hook for each host, so its key has to change with them. */
function Graph({ hosts, since, measure }: { hosts: string[]; since: string; measure: string }) {
  const usages = all(...hosts.map((host) => useUsage(pathOf("hosts", host), since)));
  if (!loaded(usages)) return <Loading reply={usages} />;
  if (!usages.some((usage) => usage.measured_s.some(Boolean)))
    return <p class="empty">Nothing has been measured in this time yet.</p>;
  const times = usages[0]!.time_ms;
  const lines = usages.map((usage, i) => {
    // The answers may end at different steps.
    const byTime = new Map(MEASURES[measure]!(usage).map((value, k) => [usage.time_ms[k], value]));
    return { name: hosts[i]!, values: times.map((time) => byTime.get(time) ?? null), format: percent };
  });
  return (
    <Plot label={`${measure} of each host over time`} x={times.map((ms) => ms / 1000)} lines={lines} decimal dates />
  );
}

export function LoadHistory({ hosts }: { hosts: string[] }) {
  const [since, setSince] = useState(RANGES.Hour);
  const [measure, setMeasure] = useState("CPU");
  return (
    <section class="panel load-history" aria-label="Load over time">
      <header class="title">
        <h2>Load over time</h2>
        <div class="actions">
          <select aria-label="Resource" value={measure} onChange={(e) => setMeasure(e.currentTarget.value)}>
            {Object.keys(MEASURES).map((name) => (
              <option value={name}>{name}</option>
            ))}
          </select>
          <select aria-label="Time range" value={since} onChange={(e) => setSince(e.currentTarget.value)}>
            {Object.entries(RANGES).map(([title, range]) => (
              <option value={range}>{title}</option>
            ))}
          </select>
        </div>
      </header>
      <Graph key={hosts.join()} hosts={hosts} since={since} measure={measure} />
    </section>
  );
}
