// The table of all actions on a domain. The domain's page, the list of domains and the search offer its rows.
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { awaited, pageOf, pathOf, post } from "../../api/api";
import { may, type Right } from "../../api/rights";
import { hosts, useList, useResource } from "../../api/store";
import type { Domain, Repository } from "../../api/types";
import { ActionDialog, labelsField, type Field, type Values } from "../../components/form";
import { bytes, diskName, MIB } from "../../components/format";
import { loaded, Loading } from "../../components/loading";
import { act, Dialog } from "../../components/parts";
import { NoRepository } from "../backups/repositories";
import { downloadForm, mayDownload } from "../storage/transfers";
import { command, quote, splitList } from "./actions";
import { namesOf } from "./clone";
import { EditDialog } from "./edit";
import { change } from "./hardware";
import { moving } from "./move";
import { openAfter } from "../../frame/route";

interface Target {
  domain: Domain;
  onClose: () => void;
}

interface Offer {
  name: string;
  label: string;
  /** The right on the domain. */
  right: Right;
  /** Default: always. The domain has its `spec` only on its own page. */
  when?: (domain: Domain) => boolean;
  danger?: boolean;
  /** Its dialog needs the domain's `spec`. */
  needsSpec?: boolean;
}

/** An action with neither text nor fields runs at once. Both get no domain if the action is for several. */
export interface Request {
  text?: (domain: Domain | undefined, values: Values) => string;
  fields?: (domain?: Domain) => Field[];
  /** The label of the button that confirms, if it is another one. */
  confirm?: string;
  command: (domain: Domain, values: Values) => string;
  run: (domain: Domain, values: Values) => Promise<unknown>;
  /** The list offers it for several domains, except for those that it `skips`. */
  bulk?: boolean;
  skips?: (domain: Domain, values: Values) => boolean;
}

/** For one domain, this replaces the dialog that is made of the request. */
interface OwnDialog {
  Dialog: (props: Target) => ComponentChildren;
}

type Row = Offer & (Request | OwnDialog);
export type Action = Row & { group: string };

const UP = ["running", "paused"];
const inState = (states: string[]) => (domain: Domain) => states.includes(domain.state);
const isRunning = inState(["running"]);
const isOnNoHost = (domain: Domain) => domain.host === "" && domain.state !== "waiting";
const mayCopy = (domain: Domain) => isOnNoHost(domain) && may("create", { project: domain.project });
const send = (domain: Domain, what: string, body?: object) => post(awaited("domains", domain.name, what), body);
const nameField = (label: string, initial: string) => [{ name: "name", label, initial }];
const volumeDisks = (domain: Domain) => (domain.spec?.disks ?? []).filter((disk) => disk.volume && !disk.cdrom);
const volumesOf = (domain: Domain) => volumeDisks(domain).map(({ pool, volume }) => ({ pool, name: volume }));

/** A command without arguments, whose request has the same name. */
const verb = (name: string, label: string, states: string[], warning?: string): Offer & Request => ({
  name,
  label,
  right: "operate",
  when: inState(states),
  bulk: true,
  text: warning ? () => warning : undefined,
  command: (domain) => command(name, domain.name),
  run: (domain) => send(domain, name),
});

const power: Row[] = [
  verb("start", "Start", ["stopped", "saved", "crashed", "failed", "waiting"]),
  verb("unpause", "Resume", ["paused"]),
  verb("shutdown", "Shut down", ["running"], "The guest shuts down."),
  verb("reboot", "Reboot", ["running"], "The guest restarts."),
  verb("pause", "Pause", ["running"]),
  {
    ...verb(
      "save",
      "Suspend to disk",
      UP,
      "The domain's memory is saved to an image, and it stops until you start it.",
    ),
    right: "snapshot",
  },
];

/** The dialog of a migration belongs to the frame, because dragging a domain opens it, too. */
function OpenMoveDialog({ domain, onClose }: Target) {
  useEffect(() => {
    moving.value = { domain: domain.name, host: "" };
    onClose();
  }, []);
  return null;
}

const placement: Row[] = [
  {
    name: "migrate",
    label: "Migrate",
    right: "migrate",
    when: isRunning,
    Dialog: OpenMoveDialog,
    bulk: true,
    skips: (domain, { host }) => domain.host === host,
    text: () => "The guests keep running. Those that are on the destination already stay there.",
    fields: () => {
      const online = hosts.value.filter((host) => host.state === "online").map((host) => [host.name]);
      const options = [["", "The best host for each"], ...online];
      return [{ name: "host", label: "Destination", optional: true, options }];
    },
    command: (domain, { host }) => command("migrate", domain.name, ...(host ? [host] : [])),
    run: (domain, { host }) => send(domain, "migrate", { destination: host }),
  },
  {
    ...verb("live-update", "Update QEMU", UP),
    text: () => "The guest continues in the installed QEMU. If that is not possible on its host, the domain migrates.",
    right: "migrate",
  },
];

const protection = (label: string, on: boolean, text: string): Row => ({
  name: on ? "protect" : "unprotect",
  label,
  right: "change",
  when: (domain) => domain.protected !== on,
  bulk: true,
  text: () => text,
  command: (domain) => command("protect", domain.name, on ? "on" : "off"),
  run: (domain) => post(pathOf("domains", domain.name), { spec: { protected: on } }, "PATCH"),
});

const configuration: Row[] = [
  {
    name: "edit",
    label: "Edit",
    right: "change",
    Dialog: ({ domain, onClose }) => <EditDialog name={domain.name} runs={domain.host !== ""} onClose={onClose} />,
  },
  {
    name: "resize",
    label: "Resize",
    right: "change",
    when: isRunning,
    text: (domain) =>
      `While it runs it can have up to ${bytes(domain!.max_memory_bytes)} and ${domain!.max_vcpus} vCPUs. ` +
      "For more, use Edit and restart it.",
    fields: (domain) => [
      { name: "memory", label: "Memory (MiB)", type: "number", initial: String(domain!.memory_bytes / MIB) },
      { name: "vcpus", label: "vCPUs", type: "number", initial: String(domain!.vcpus) },
    ],
    command: ({ name }, { memory, vcpus }) =>
      `${command("mem-set", name, `${memory}M`)} && ${command("vcpu-set", name, vcpus!)}`,
    async run(domain, values) {
      const [memory_bytes, vcpus] = [Number(values.memory) * MIB, Number(values.vcpus)];
      if (memory_bytes !== domain.memory_bytes) await change(domain.name, { memory_bytes });
      if (vcpus !== domain.vcpus) await change(domain.name, { vcpus });
    },
  },
  {
    name: "rename",
    label: "Rename",
    right: "change",
    when: isOnNoHost,
    fields: (domain) => nameField("New name", domain!.name),
    command: (domain, { name }) => command("rename", domain.name, name!),
    run: (domain, { name }) => openAfter(send(domain, "rename", { name }), pageOf(name!)),
  },
  {
    name: "label",
    label: "Set labels",
    right: "cluster",
    when: () => may("cluster"),
    bulk: true,
    text: () => "Other labels stay. Rules, roles and backup plans can select domains by their labels.",
    fields: () => [labelsField],
    command: (domain, { labels }) => command("label", domain.name, ...splitList(labels!)),
    run: (domain, { labels }) => send(domain, "labels", { labels: splitList(labels!) }),
  },
  {
    name: "notes",
    label: "Write notes",
    confirm: "Save",
    right: "change",
    needsSpec: true,
    fields: (domain) => {
      const label = "Everybody who may see the domain can read them";
      return [{ name: "notes", label, type: "lines", initial: domain!.spec!.notes, optional: true }];
    },
    command: (domain, { notes }) => command("notes", domain.name, notes!),
    run: (domain, { notes }) => post(pathOf("domains", domain.name), { spec: { notes } }, "PATCH"),
  },
  protection(
    "Protect from deletion",
    true,
    "Nobody can delete the domain or its volumes, or detach its disks, until it is unprotected.",
  ),
  protection("Unprotect", false, "The domain and its volumes can be deleted again."),
];

function BackupDialog({ domain: { name }, onClose }: Target) {
  const source = useList<Repository>("repositories");
  const options = loaded(source) ? source.map((repository) => [repository.name]) : [];
  // Other users may not see the repositories that there are.
  if (loaded(source) && options.length === 0 && may("cluster"))
    return (
      <Dialog title={`Back up: ${name}`} onClose={onClose}>
        <NoRepository />
      </Dialog>
    );
  return (
    <ActionDialog
      label="Back up"
      title={`Back up: ${name}`}
      text={() => "A running guest keeps running. The domain's tab Backups shows the progress."}
      fields={
        loaded(source) && options.length === 0 ? [] : [{ name: "repository", label: "Repository", options, source }]
      }
      command={({ repository }) => command("backup", "create", name, ...(repository ? ["--to", repository] : []))}
      run={(values) => post(pathOf("domains", name, "backups"), values)}
      onClose={onClose}
    />
  );
}

function OpenBackups({ domain, onClose }: Target) {
  useEffect(() => {
    onClose();
    location.hash = pageOf(domain.name, "backups");
  }, []);
  return null;
}

const copies: Row[] = [
  { name: "backup", label: "Back up", right: "snapshot", Dialog: BackupDialog },
  {
    name: "restore",
    label: "Restore",
    right: "snapshot",
    when: (domain) => domain.last_backup_ms > 0,
    Dialog: OpenBackups,
  },
  {
    name: "snapshot",
    label: "Snapshot",
    right: "snapshot",
    bulk: true,
    text: (domain) =>
      domain
        ? "You can later revert the domain's disks to their present state."
        : "Each domain gets a snapshot of its disks. The snapshots are not taken at the same moment.",
    fields: () => [{ name: "name", label: "Name of the snapshot", example: "before-upgrade" }],
    command: (domain, { name }) => command("snapshot", "create", domain.name, name || "NAME"),
    run: (domain, { name }) => send(domain, "snapshots", { name }),
  },
  {
    name: "clone",
    label: "Clone",
    right: "view",
    when: mayCopy,
    fields: (domain) => nameField("Name; web[1-20] creates twenty domains", `${domain!.name}-2`),
    command: (domain, { name }) => command("clone", domain.name, name!, "--full", "--no-start"),
    async run(domain, { name }) {
      const clones = namesOf(name!).map((one) => ({ name: one }));
      const request = send(domain, "clone", { clones, full: true });
      await (clones.length === 1 ? openAfter(request, pageOf(clones[0]!.name)) : request);
    },
  },
  {
    name: "template",
    label: "Convert to template",
    confirm: "Convert",
    right: "create",
    when: mayCopy,
    text: () => "A template cannot be started or changed. New domains begin with its disks.",
    fields: (domain) => nameField("Name of the template", domain!.name),
    command: (domain, { name }) => command("template", "create", name!, "--from", domain.name),
    run: (domain, { name }) => openAfter(send(domain, "template", { name }), "#/create"),
  },
  {
    name: "export",
    label: "Export configuration",
    confirm: "Export",
    right: "view",
    needsSpec: true,
    text: (domain) =>
      `The browser saves ${domain!.name}.json, which 'clusterctl create' accepts. ` +
      "It has neither the disks nor the VNC password.",
    command: ({ name }) => `${command("export", name, "--format", "json")} > ${quote(`${name}.json`)}`,
    async run({ name, spec }) {
      const href = `data:application/json,${encodeURIComponent(`${JSON.stringify(spec, null, 2)}\n`)}`;
      Object.assign(document.createElement("a"), { href, download: `${name}.json` }).click();
    },
  },
  {
    name: "download",
    label: "Download disks",
    right: "view",
    when: (domain) => isOnNoHost(domain) && volumesOf(domain).length > 0 && mayDownload(volumesOf(domain)),
    Dialog: ({ domain, onClose }) => (
      <ActionDialog
        {...downloadForm(volumesOf(domain), domain.name)}
        title={`Download the disks of ${domain.name}`}
        onClose={onClose}
      />
    ),
  },
];

function volumesField(domain?: Domain): Field[] {
  const written = domain && volumeDisks(domain).filter((disk) => !disk.readonly);
  if (written?.length === 0 || written?.some(({ pool }) => !may("storage", { pool }))) return [];
  const label = `Also delete ${written?.map(diskName).join(", ") ?? "their volumes"}`;
  return [{ name: "volumes", type: "checkbox", label }];
}

const destructive: Row[] = [
  {
    ...verb("destroy", "Power off", [...UP, "stopping", "starting", "crashed", "failed", "waiting"]),
    text: (domain) =>
      domain?.host === ""
        ? "The domain stays stopped, and is no longer reported as a problem."
        : "The domain stops immediately, like pulling the plug. Unwritten data in the guest are lost.",
  },
  {
    // The cluster asks before it does this.
    ...verb("reset-nvram", "Reset NVRAM", []),
    right: "create",
    when: (domain) => isOnNoHost(domain) && ["uefi", "ovmf"].includes(domain.spec?.firmware ?? ""),
    bulk: false,
  },
  {
    name: "delete",
    label: "Delete",
    right: "create",
    when: (domain) => isOnNoHost(domain) && !domain.protected,
    needsSpec: true,
    bulk: true,
    text: (domain, { volumes }) =>
      volumes
        ? "All data on the volumes are lost, and so are snapshots, replicas and the keys in a TPM. " +
          "Backups, ISO images, and volumes that other domains use, stay."
        : domain
          ? "The domain is deleted; its volumes stay."
          : "The domains are deleted; their volumes stay.",
    fields: volumesField,
    command: ({ name }, { volumes }) => command("delete", name, ...(volumes ? ["--volumes"] : [])),
    async run({ name }, { volumes }) {
      // The text names all that `force` confirms, so that the cluster need not ask again for each domain.
      const reply = await post(awaited("domains", name), volumes ? { volumes: true, force: true } : {}, "DELETE");
      if (`${location.hash}/`.startsWith(`${pageOf(name)}/`)) location.hash = "#/domains";
      return reply;
    },
  },
];

export const actions: Action[] = Object.entries({ power, placement, configuration, copies, destructive }).flatMap(
  ([group, rows]) => rows.map((row) => ({ ...row, group, danger: rows === destructive })),
);

/** Whether the state of the domain and the rights of the user allow the action. */
export function possible(action: Action, domain: Domain): boolean {
  return (action.when?.(domain) ?? true) && may(action.right, { domain: domain.name });
}

/** Returns how a button or a menu shows the action: with dots if it asks first, and with its command if known. */
export function entryOf(action: Action, domain: Domain) {
  const own = "Dialog" in action;
  return {
    label: own || action.text || action.fields || action.danger ? `${action.label}…` : action.label,
    command: own || action.fields ? undefined : action.command(domain, {}),
    group: action.group,
    danger: action.danger,
  };
}

const titleOf = (action: Action, domain: Domain) => `${action.label}: ${domain.name}`;

function RunRequest({ action, domain, onClose }: Target & { action: Action & Request }) {
  const { text, fields } = action;
  useEffect(() => {
    if (text || fields) return;
    act(titleOf(action, domain), action.command(domain, {}), () => action.run(domain, {}));
    onClose();
  }, []);
  return text || fields ? (
    <ActionDialog
      label={action.confirm ?? action.label}
      title={titleOf(action, domain)}
      text={text && ((values) => text(domain, values))}
      fields={fields?.(domain)}
      danger={action.danger}
      command={(values) => action.command(domain, values)}
      run={(values) => action.run(domain, values)}
      onClose={onClose}
    />
  ) : null;
}

function RunWithSpec({ action, domain, onClose }: Target & { action: Action & Request }) {
  const reply = useResource<Domain>(pathOf("domains", domain.name));
  if (loaded(reply)) return <RunRequest action={action} domain={reply} onClose={onClose} />;
  return (
    <Dialog title={titleOf(action, domain)} onClose={onClose}>
      <Loading reply={reply} />
    </Dialog>
  );
}

/** Shows the dialog of the action, or runs it at once if it has none. */
export function RunAction({ action, ...target }: Target & { action: Action }) {
  if ("Dialog" in action) return <action.Dialog {...target} />;
  const Run = action.needsSpec ? RunWithSpec : RunRequest;
  return <Run key={action.name} action={action} {...target} />;
}
