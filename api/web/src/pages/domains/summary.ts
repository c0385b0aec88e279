// What both the list of domains and a domain's page say about it.
import type { Domain, Volume } from "../../api/types";
import { count, duration } from "../../components/format";
import { replicasOf } from "../storage/replicas";

const ago = (ms: number, now: number) => (now - ms < 60_000 ? "just now" : `${duration(now - ms)} ago`);

/** In percent of all its vCPUs; QEMU's own threads may use more. null: it is not measured. */
export const cpuUsage = ({ cpu_percent, vcpus }: Domain) =>
  cpu_percent === null ? null : Math.min(100, Math.round(cpu_percent / vcpus));

/** Returns why a backup has failed since the last good one, or undefined. */
export const backupFailure = ({ backups, last_backup_ms }: Domain) =>
  backups.find((record) => record.reason && record.tried_ms > last_backup_ms)?.reason;

export const lastBackup = ({ last_backup_ms }: Domain, now = Date.now()) =>
  last_backup_ms ? ago(last_backup_ms, now) : "never";

/** volumes: all that the user sees. */
export function replicaSummary({ replica, spec }: Domain, volumes: Volume[], now = Date.now()): string {
  if (replica) return `on ${replica.host}, ${replica.time_ms ? `updated ${ago(replica.time_ms, now)}` : "incomplete"}`;
  const disks = (spec?.disks ?? []).filter((disk) => disk.volume && !disk.cdrom && !disk.readonly);
  const own = volumes.filter(({ pool, name }) => disks.some((disk) => disk.pool === pool && disk.volume === name));
  if (own.length < disks.length) return "unknown: you may not see its volumes";
  const replicated = own.filter((volume) => volume.replica_host);
  if (replicated.length === 0) return "none";
  const states = new Set(
    replicated.flatMap((volume) => replicasOf(volume).map(({ host, state }) => `${host}: ${state}`)),
  );
  const others = own.length - replicated.length;
  return [...states].join(", ") + (others > 0 ? `; ${count(others, "disk")} without a replica` : "");
}
