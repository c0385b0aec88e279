// Plans and backups: their texts, commands and groups.
import { command } from "../domains/actions";
import { nfsPlace } from "../storage/poolkinds";
import type { Backup, BackupPlan, Domain } from "../../api/types";

const DAYS = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
export const KEEPS = ["last", "hourly", "daily", "weekly", "monthly", "yearly"] as const;

const two = (n: number) => String(n).padStart(2, "0");

/** "02:00, 14:30 on sat, sun" */
export function when(plan: PlanRequest): string {
  const times = plan.at_minutes.map((at) => `${two(Math.floor(at / 60))}:${two(at % 60)}`).join(", ");
  return plan.weekdays.length > 0 ? `${times} on ${plan.weekdays.map((day) => DAYS[day]).join(", ")}` : times;
}

/** "daily=14,weekly=8", or "" if all backups are kept. */
export function keepText(plan: PlanRequest): string {
  return KEEPS.filter((rule) => plan.keep?.[rule])
    .map((rule) => `${rule}=${plan.keep![rule]}`)
    .join(",");
}

/** Whether the plan names the domain: by name, by label or with @all. */
export function covers(plan: BackupPlan, domain: Domain): boolean {
  const labels = domain.labels ?? [];
  return plan.who.some(
    (who) =>
      who === "@all" ||
      who === domain.name ||
      (who.startsWith("@") && labels.some((label) => label === who.slice(1) || label.startsWith(`${who.slice(1)}=`))),
  );
}

// ---- the form of a plan

/** The contents of the form's fields. */
export interface PlanDraft {
  name: string;
  who: string;
  at: string;
  days: number[];
  repository: string;
  keep: Partial<Record<(typeof KEEPS)[number], string>>;
}

const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function draftOfPlan(plan?: BackupPlan): PlanDraft {
  if (!plan)
    return {
      name: "",
      who: "@all",
      at: "02:00",
      days: [],
      repository: "",
      keep: { daily: "14", weekly: "8", monthly: "12" },
    };
  const keep = Object.fromEntries(KEEPS.filter((r) => plan.keep?.[r]).map((r) => [r, String(plan.keep![r])]));
  return {
    name: plan.name,
    who: plan.who.join(", "),
    at: when({ ...plan, weekdays: [] }),
    days: plan.weekdays,
    repository: plan.repository,
    keep,
  };
}

/** "14:30, 02:00" -> [120, 870] */
function minutesOf(at: string): number[] {
  const minutes = splitList(at).map((time) => {
    const [hour, minute] = time.split(":").map(Number);
    return hour! * 60 + minute!;
  });
  return [...new Set(minutes)].sort((a, b) => a - b);
}

type PlanRequest = Omit<BackupPlan, "created_ms" | "prunes_since_ms" | "keep"> & { keep?: Partial<BackupPlan["keep"]> };

export function planOf(draft: PlanDraft): PlanRequest {
  const rules = KEEPS.filter((rule) => Number(draft.keep[rule]) > 0);
  const plan: PlanRequest = {
    name: draft.name,
    who: splitList(draft.who),
    at_minutes: minutesOf(draft.at),
    weekdays: [...draft.days].sort(),
    repository: draft.repository,
  };
  if (rules.length > 0) plan.keep = Object.fromEntries(rules.map((rule) => [rule, Number(draft.keep[rule])]));
  return plan;
}

export function planCommand(plan: PlanRequest): string {
  const at = when({ ...plan, weekdays: [] }).replaceAll(" ", "");
  const on = plan.weekdays.map((day) => DAYS[day]).join(",");
  const keep = keepText(plan);
  return command(
    ...["backup-plan", "set", plan.name || "NAME", "--for", plan.who.join(","), "--at", at],
    ...(on ? ["--on", on] : []),
    ...["--to", plan.repository],
    ...(keep ? ["--keep", keep] : []),
  );
}

// ---- times: "90s", "15m", "24h", "7d"

const SECONDS = { s: 1, m: 60, h: 3600, d: 86400 };

/** For the pattern of a field. */
export const TIME_PATTERN = "[1-9][0-9]*[smhd]";
/** For the pattern of a field with one or more times of the day. */
export const MOMENTS_PATTERN = "([01][0-9]|2[0-3]):[0-5][0-9]([ ,]+([01][0-9]|2[0-3]):[0-5][0-9])*";

export function secondsOf(text: string): number {
  return parseInt(text) * SECONDS[text.slice(-1) as keyof typeof SECONDS];
}

export function timeText(seconds: number): string {
  const unit = seconds % 60 ? "s" : seconds % 3600 ? "m" : seconds % 86400 || seconds === 86400 ? "h" : "d";
  return seconds / SECONDS[unit] + unit;
}

// ---- objectives

/** The contents of the form's fields. */
export interface ObjectiveForm {
  who: string;
  rpo: string;
  rto: string;
  at: string;
}

export function objectiveOf(draft: ObjectiveForm) {
  const times = { rpo_s: secondsOf(draft.rpo), rto_s: secondsOf(draft.rto) };
  return { who: draft.who, ...times, at_minutes: minutesOf(draft.at) };
}

export function objectiveCommand({ who, rpo, rto, at }: ObjectiveForm): string {
  return command("objective", "set", who, "--rpo", rpo, "--rto", rto, "--at", splitList(at).join(","));
}

// ---- repositories

/** Where repositories can be: the beginning of the address, and an example of the rest. */
export const PLACES = {
  nfs: { label: "NFS export", begin: "nfs://", example: "192.0.2.9/backup" },
  s3: { label: "S3 bucket", begin: "s3://", example: "s3.eu-central-1.amazonaws.com/example-backups" },
  dir: { label: "Directory that all hosts can reach", begin: "dir:", example: "/srv/backup" },
};

/** The contents of the form's fields. Those of S3 only count there. */
export interface RepositoryDraft {
  name: string;
  kind: keyof typeof PLACES;
  place: string;
  key: string;
  access_key: string;
  secret_key: string;
  region: string;
  http: boolean;
  lock_days: string;
}

/** The address may also be complete. */
function urlOf({ kind, place }: RepositoryDraft): string {
  const { begin } = PLACES[kind];
  return place.startsWith(begin) ? place : begin + (kind === "nfs" ? nfsPlace(place) : place);
}

export function newKey(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(32)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export function repositoryOf(draft: RepositoryDraft) {
  const { name, kind, key, access_key, secret_key, region, http } = draft;
  const repository = { name, url: urlOf(draft), key: key.trim().toLowerCase() };
  if (kind !== "s3") return repository;
  return { ...repository, access_key, secret_key, region, http, lock_days: Number(draft.lock_days) };
}

export function repositoryCommand(draft: RepositoryDraft): string {
  const { name, kind, access_key, region, http, lock_days } = draft;
  return command(
    ...["repo", "create", name || "NAME", urlOf(draft), "--key-file", `${name || "NAME"}.key`],
    ...(kind === "s3" ? ["--access-key", access_key, "--secret-key-file", "s3.secret"] : []),
    ...(kind === "s3" && region ? ["--region", region] : []),
    ...(kind === "s3" && http ? ["--http"] : []),
    ...(kind === "s3" && Number(lock_days) ? ["--locked", `${lock_days}d`] : []),
  );
}

// ---- backups

/** The name of a backup on the command line: "web1@2026-12-22T02:00:05Z". */
export function backupName(domain: string, backup: Backup): string {
  return `${domain}@${new Date(backup.time_ms).toISOString().replace(/\.\d+/, "")}`;
}

/**
 * Returns them newest first, as `clusterctl backup list` does: those of this cluster before those of others, each by
 * sequence number. Their times come from clocks that may have been wrong.
 */
export function newestFirst(backups: Backup[]): Backup[] {
  return [...backups].sort(
    (a, b) =>
      +a.foreign - +b.foreign ||
      +(b.cluster_uuid > a.cluster_uuid) - +(b.cluster_uuid < a.cluster_uuid) ||
      b.sequence - a.sequence ||
      b.time_ms - a.time_ms,
  );
}

/** Names the cluster that made the backup, unless it is this one. */
export function originText(backup: Backup): string {
  return backup.foreign && backup.cluster_uuid ? `from another cluster: ${backup.cluster_name}` : "";
}

/** The contents of the form's fields. */
export interface RestoreDraft {
  /** The name of a new domain; empty: the backup's own domain, in place if it exists. */
  as: string;
  pool: string;
  /** The vdevs of the disks that are not restored. */
  omitted: string[];
  start: boolean;
  live: boolean;
  skip_damaged: boolean;
}

export function restoreOf(backup: Backup, { omitted, ...options }: RestoreDraft) {
  const disks = backup.disks.map(({ vdev }) => vdev).filter((vdev) => !omitted.includes(vdev));
  if (omitted.length > 0 && disks.length === 0) return undefined; // an empty list would mean all of them
  return { ...options, disks: omitted.length > 0 ? disks.join(",") : "" };
}

export function restoreCommand(domain: string, backup: Backup, draft: RestoreDraft): string {
  const disks = restoreOf(backup, draft)?.disks;
  return command(
    ...["restore", "--backup", backupName(domain, backup), "--repo", backup.repository],
    ...(draft.as ? ["--as", draft.as] : []),
    ...(draft.pool ? ["--pool", draft.pool] : []),
    ...(disks ? ["--disk", disks] : []),
    ...(draft.skip_damaged ? ["--skip-damaged"] : []),
    ...(draft.live ? ["--live"] : draft.start ? ["--start"] : []),
  );
}

export interface Day {
  /** The first moment of the day, in the browser's time zone. */
  start: number;
  backups: Backup[];
}

/** The weeks of the month that has this moment, Monday first, each with seven days. */
export function month(backups: Backup[], at: number): Day[][] {
  const first = new Date(at);
  first.setHours(0, 0, 0, 0);
  first.setDate(1);
  const wanted = first.getMonth();
  const day = new Date(first);
  day.setDate(1 - ((first.getDay() + 6) % 7));
  const weeks: Day[][] = [];
  do {
    weeks.push(
      Array.from({ length: 7 }, () => {
        const start = day.getTime();
        day.setDate(day.getDate() + 1);
        const end = day.getTime();
        return { start, backups: backups.filter(({ time_ms }) => time_ms >= start && time_ms < end) };
      }),
    );
  } while (day.getMonth() === wanted);
  return weeks;
}

export interface Health {
  /** Shown as a state: its mark and colour. */
  state: "ok" | "warning" | "failed" | "none";
  good_ms: number;
  text: string;
}

/** The last result of a domain's backups, in all repositories and by all plans. */
export function health(domain: Domain, plans: BackupPlan[]): Health {
  const records = domain.backups ?? [];
  const good_ms = domain.last_backup_ms;
  const last = records.reduce<(typeof records)[number] | undefined>(
    (a, b) => (a && a.tried_ms >= b.tried_ms ? a : b),
    undefined,
  );
  if (last?.reason) return { state: "failed", good_ms, text: last.reason };
  if (!plans.some((plan) => covers(plan, domain))) return { state: "warning", good_ms, text: "no plan" };
  return good_ms ? { state: "ok", good_ms, text: "" } : { state: "none", good_ms, text: "not backed up yet" };
}
