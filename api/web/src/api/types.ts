// The objects of the API (docs/admin/json.md), with the keys that the console reads.

export type Severity = "info" | "warning" | "error";

/** The state of the cluster as seen by the answering host. */
export interface Status {
  cluster_name: string;
  host: string;
  quorate: boolean;
}

/** At most one of the objects is named; none: the role holds everywhere. */
export interface Grant {
  role: string;
  domain: string;
  pool: string;
  label: string;
  network: string;
  device: string;
  /** Of the OpenID provider: the user has the role as a member of it. */
  group?: string;
}

export interface User {
  name: string;
  has_password: boolean;
  pam: boolean;
  oidc?: boolean;
  /** The number of second factors. */
  factors?: number;
  grants: Grant[];
}

export interface Role {
  name: string;
  rights: string[];
  built_in: boolean;
}

export interface Token {
  name: string;
  user: string;
  created_ms: number;
  expires_ms: number;
  login: boolean;
}

/** The user who is logged in. */
export interface Me {
  user: User;
  /** On the whole cluster. */
  rights: string[];
  more: { kind: string; rights: string[]; names: string[] }[];
  tokens: Token[];
  /** The name of this session's token. */
  token: string;
}

export interface Domain {
  name: string;
  id: number;
  uuid: string;
  state: string;
  reason: string;
  state_since_ms: number;
  host: string;
  last_host: string;
  ha: boolean;
  memory_bytes: number;
  max_memory_bytes: number;
  vcpus: number;
  max_vcpus: number;
  cpu_time_ns: number;
  guest_addresses?: string[] | null;
  starts: number;
  created_ms: number;
  up_since_ms: number;
  task: number;
  labels?: string[];
  backups: BackupRecord[];
  /** Only in answers about a single domain. */
  spec?: Spec;
  snapshots?: Snapshot[];
  pending?: Record<string, unknown>;
}

export type Figures =
  | "measured_s"
  | "cpus"
  | `cpu_${"" | "peak_"}percent`
  | `memory_${"" | "used_"}bytes`
  | `disk_${"read_bytes" | "written_bytes" | "reads" | "writes"}_per_s`
  | `disk_${"read" | "write"}_latency_ms`
  | `net_${"received" | "sent"}_bytes_per_s`;

/** Each list has an item for each step; null: not measured (docs/admin/usage.md). */
export interface UsageHistory extends Record<Figures, (number | null)[]> {
  step_s: number;
  note: string;
  time_ms: number[];
}

/** The last backups of a domain in one repository, by one plan; without a plan by users. */
export interface BackupRecord {
  repository: string;
  plan: string;
  good_ms: number;
  tried_ms: number;
  reason: string;
  kept: number;
}

export interface Backup {
  domain_name: string;
  domain_uuid: string;
  repository: string;
  time_ms: number;
  plan: string;
  host: string;
  disks: { vdev: string; size_bytes: number }[];
  stored_bytes: number;
  /** Why it cannot be read. */
  damage: string | null;
}

/** What a repository has of a domain, or why it cannot be read. */
export interface BackupsThere {
  repository: string;
  error: string;
  backups: Backup[];
}

export interface Repository {
  name: string;
  url: string;
  lock_days: number;
  sync?: { into: string; every_s: number; good_ms: number; reason: string } | null;
}

/** What a loss may cost, and whether that is true for each of the domains. */
export interface RecoveryObjective {
  who: string;
  rpo_s: number;
  rto_s: number;
  at: string;
  met: boolean;
  domains: {
    domain: string;
    met: boolean;
    breaches: string[];
    tested_ms: number;
    took_ms: number;
    test_running: boolean;
  }[];
}

export interface BackupPlan {
  name: string;
  who: string[];
  at_minutes: number[];
  weekdays: number[];
  repository: string;
  keep?: { last?: number; hourly?: number; daily?: number; weekly?: number; monthly?: number; yearly?: number } | null;
}

export interface Snapshot {
  name: string;
  state: string;
  reason: string;
  created_ms: number;
  memory: boolean;
}

/** A domain's HA policy. */
export interface Policy {
  priority: number;
  order: number;
  restarts: number;
}

/** A domain's configuration, with the keys that the console reads or changes. Others are passed through. */
export interface Spec {
  name: string;
  uuid: string;
  uefi_vars_of?: string;
  notes?: string;
  protected?: boolean;
  memory_bytes: number;
  max_memory_bytes: number;
  vcpus: number;
  max_vcpus: number;
  secure_boot?: boolean;
  tpm?: boolean;
  boot_order?: string;
  displays?: { vnc?: boolean }[];
  disks?: Disk[];
  nics?: Nic[];
  cloud_init?: { instance_id?: string; hostname?: string; address?: string; gateway?: string; ssh_keys?: string[] };
}

export interface Nic {
  mac: string;
  bridge?: string;
  ip?: string;
  ifname?: string;
}

export interface Disk {
  vdev: string;
  pool?: string;
  volume?: string;
  path?: string;
  readonly?: boolean;
  cdrom?: boolean;
}

export interface Host {
  name: string;
  address: string;
  state: string;
  reason: string;
  state_since_ms: number;
  mode: string;
  mode_reason: string;
  role: "member" | "worker" | "promoting" | "demoting";
  leader: boolean;
  agent_connected: boolean;
  memory_bytes: number;
  memory_free_bytes: number;
  cpus: number;
  cpus_busy: number | null;
  domains: number;
  accel: string;
  version: string;
  qemu_version: string;
  labels: string[] | null;
}

export interface FenceDevice {
  agent: string;
  level: number;
  /** A secret one has no value. */
  params: { key: string; value?: string; secret: boolean }[];
}

export interface FenceDevices {
  host: string;
  devices: FenceDevice[];
}

export interface FenceTest {
  ok: boolean;
  steps: { agent: string; level: number; ok: boolean; text: string; took_ms: number }[];
}

/** Whether a host can use a pool or a network. */
export interface OnHost {
  host: string;
  ok: boolean;
  reason: string;
}

export interface Pool {
  name: string;
  target: string;
  shared: boolean;
  replicas: number;
  provisioned_bytes: number;
  hosts: (OnHost & { capacity_bytes: number; free_bytes: number })[];
}

export interface Volume {
  pool: string;
  name: string;
  format: string;
  size_bytes: number;
  state: string;
  reason: string;
  replica_host: string | null;
  replica_state: string | null;
  used_by: string[];
}

export interface Network {
  name: string;
  kind: string;
  gateway: string;
  hosts: OnHost[];
  members: { domain: string }[];
}

export interface Rule {
  name: string;
  kind: string;
  soft: boolean;
  who: string[];
  hosts: string[];
  across: string;
}

export interface Template {
  name: string;
  memory_bytes: number;
  vcpus: number;
  volumes: string[];
  used_by: string[];
}

export interface Progress {
  round: number;
  total_bytes: number;
  transferred_bytes: number;
  remaining_bytes: number;
  dirty_rate_bytes_per_s: number;
  throughput_bytes_per_s: number;
  elapsed_ms: number;
  expected_ms: number;
  downtime_ms: number;
  post_copy: boolean;
  note: string;
}

export interface Transfer {
  id: string;
  state: "uploading" | "importing" | "exporting" | "ready";
  host: string;
  user: string;
  pool: string;
  name: string;
  size_bytes: number;
  done_bytes: number;
  task: number;
  reason: string;
  file: string;
}

/** Who has sent a request. */
export interface Actor {
  user: string;
  token: string;
  address: string;
  via: string;
  host: string;
}

export interface Task {
  id: number;
  kind: string;
  state: string;
  stage: string;
  reason: string;
  domain: string;
  volume: string;
  repository: string;
  source: string;
  destination: string;
  created_ms: number;
  ended_ms: number;
  by?: Actor | null;
  figures: {
    total_ms: number;
    downtime_ms: number;
    rounds: number;
    transferred_bytes: number;
  } | null;
  progress?: Progress | null;
}

export interface ClusterEvent {
  id: number;
  time_ms: number;
  severity: Severity;
  subject: string;
  kind: string;
  text: string;
  by?: Actor | null;
}

export interface Finding {
  severity: Severity;
  kind: string;
  subject: string;
  text: string;
  remedy: string;
}

export interface MoveCheck {
  failed: boolean;
  findings: { check: string; result: string; text: string }[];
  prediction: {
    total_ms: number;
    downtime_ms: number;
    rounds: number;
    completes: boolean;
    text: string;
  } | null;
}
