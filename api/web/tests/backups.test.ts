import assert from "node:assert/strict";
import { test } from "node:test";
import {
  backupName,
  covers,
  health,
  month,
  newestFirst,
  newKey,
  originText,
  planCommand,
  planOf,
  objectiveCommand,
  objectiveOf,
  repositoryCommand,
  repositoryOf,
  restoreCommand,
  restoreOf,
  secondsOf,
  TIME_PATTERN,
  timeText,
  when,
  draftOfPlan,
} from "../src/pages/backups/backups";
import type { RepositoryDraft } from "../src/pages/backups/backups";
import type { Backup, BackupPlan, Domain } from "../src/api/types";

const plan: BackupPlan = {
  name: "nightly",
  who: ["@tier=db", "web1"],
  at_minutes: [120, 870],
  weekdays: [0, 6],
  repository: "nas",
  keep: { daily: 14, weekly: 8 },
};
const domain = { name: "db1", labels: ["tier=db"], backups: [] } as unknown as Domain;
const backup = (time: string) => ({ time_ms: new Date(time).getTime() }) as Backup;

test("backup plan round-trips through its form", () => {
  assert.deepEqual(planOf(draftOfPlan(plan)), plan);
  const { keep, ...rest } = plan;
  assert.deepEqual(planOf({ ...draftOfPlan(plan), at: "14:30,02:00 02:00", keep: { daily: "0" } }), rest);
});

test("backup plan form shows the equivalent clusterctl command", () => {
  assert.equal(when(plan), "02:00, 14:30 on sun, sat");
  assert.equal(
    planCommand(plan),
    "clusterctl backup-plan set nightly --for @tier=db,web1 --at 02:00,14:30 --on sun,sat --to nas " +
      "--keep daily=14,weekly=8",
  );
  assert.equal(backupName("web1", backup("2026-12-22T02:00:05.123Z")), "web1@2026-12-22T02:00:05Z");
});

test("backup plan selects domains by name, by label or all", () => {
  const named = (...who: string[]) => covers({ ...plan, who }, domain);
  assert.ok(named("@tier=db") && named("@tier") && named("db1") && named("@all"));
  assert.ok(!named("@tier=d") && !named("@ti") && !named("db") && !named("tier=db"));
});

test("calendar shows whole weeks from Monday", () => {
  const weeks = month([backup("2026-12-31T23:59:59"), backup("2026-12-01T00:00:00")], new Date(2026, 11, 15).getTime());
  assert.equal(weeks.length, 5);
  assert.equal(new Date(weeks[0]![0]!.start).toDateString(), "Mon Nov 30 2026");
  assert.equal(weeks[0]![1]!.backups.length, 1);
  assert.equal(weeks[4]![3]!.backups.length, 1);
  assert.equal(weeks.flat().filter((day) => day.backups.length).length, 2);
});

test("backup status reflects the last attempt, not the last success", () => {
  const record = (tried_ms: number, reason: string) => ({
    repository: "nas",
    plan: "",
    good_ms: 5,
    kept: 1,
    tried_ms,
    reason,
  });
  const of = (...backups: Domain["backups"]) =>
    health({ ...domain, backups, last_backup_ms: backups.at(-1)?.good_ms ?? 0 }, [plan]).state;
  assert.equal(of(), "none");
  assert.equal(of(record(9, "full"), record(8, "")), "failed");
  assert.equal(of(record(7, "full"), record(8, "")), "ok");
  assert.equal(health({ ...domain, backups: [record(8, "")] }, []).state, "warning");
});

test("durations use the command line's syntax", () => {
  for (const [text, seconds] of Object.entries({ "90s": 90, "15m": 900, "24h": 86400, "36h": 129600, "7d": 604800 })) {
    assert.equal(secondsOf(text), seconds);
    assert.equal(timeText(seconds), text);
    assert.match(text, new RegExp(`^${TIME_PATTERN}$`));
  }
});

test("recovery objective form converts durations and times of day", () => {
  const draft = { who: "@tier=db", rpo: "24h", rto: "15m", at: "16:00, 04:00" };
  assert.deepEqual(objectiveOf(draft), { who: "@tier=db", rpo_s: 86400, rto_s: 900, at_minutes: [240, 960] });
  assert.equal(objectiveCommand(draft), "clusterctl objective set @tier=db --rpo 24h --rto 15m --at 16:00,04:00");
});

test("only S3 repositories have credentials", () => {
  const key = newKey();
  assert.match(key, /^[0-9a-f]{64}$/);
  assert.notEqual(key, newKey());
  const account = { access_key: "AKIA", secret_key: "s", region: "eu", http: false, lock_days: "30" };
  const s3: RepositoryDraft = { name: "off", kind: "s3", place: "s3.example.com/b-1", key: ` ${key}\n`, ...account };
  assert.deepEqual(repositoryOf(s3), { name: "off", url: "s3://s3.example.com/b-1", key, ...account, lock_days: 30 });
  for (const place of ["nas/b", "nas:/b", "nfs://nas/b"])
    assert.equal(repositoryOf({ ...s3, kind: "nfs", place }).url, "nfs://nas/b");
  for (const place of ["/srv/b", "dir:/srv/b"])
    assert.deepEqual(repositoryOf({ ...s3, kind: "dir", place }), { name: "off", url: "dir:/srv/b", key });
  assert.equal(
    repositoryCommand(s3),
    "clusterctl repo create off s3://s3.example.com/b-1 --key-file off.key --access-key AKIA " +
      "--secret-key-file s3.secret --region eu --locked 30d",
  );
  assert.ok(![s3, { ...s3, kind: "nfs" as const }].some((draft) => repositoryCommand(draft).includes(key)));
});

test("backups are ordered by cluster and sequence number, not by time", () => {
  const made = (cluster_uuid: string, sequence: number, time_ms: number) =>
    ({ cluster_uuid, cluster_name: "drill", sequence, time_ms, foreign: cluster_uuid !== "a" }) as Backup;
  const [latest, misdated, foreign, unreadable] = [
    made("a", 8, 20),
    made("a", 7, 99),
    made("b", 50, 30),
    made("", 0, 40),
  ];
  assert.deepEqual(newestFirst([unreadable, foreign, misdated, latest]), [latest, misdated, foreign, unreadable]);
  assert.deepEqual(newestFirst([{ ...latest, sequence: 9, foreign: true }, latest])[0], latest);
  assert.equal(originText(latest), "");
  assert.equal(originText(foreign), "from another cluster: drill");
});

test("restore names its disks only if some are left out, and needs one", () => {
  const two = { time_ms: 0, repository: "nas", disks: [{ vdev: "xvda" }, { vdev: "xvdb" }] } as Backup;
  const draft = { as: "", pool: "", omitted: [], start: false, live: false, skip_damaged: true };
  assert.equal(restoreOf(two, draft)?.disks, "");
  assert.equal(restoreOf(two, { ...draft, omitted: ["xvda", "xvdb"] }), undefined);
  assert.equal(
    restoreCommand("db", two, { ...draft, omitted: ["xvda"] }),
    "clusterctl restore --backup db@1970-01-01T00:00:00Z --repo nas --disk xvdb --skip-damaged",
  );
});
