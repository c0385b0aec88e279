// Repositories of backups: adding and removing them, and syncing them to a second site.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pathOf, post, Problem } from "../../api/api";
import { newKey, PLACES, repositoryCommand, repositoryOf, secondsOf, TIME_PATTERN, timeText } from "./backups";
import type { RepositoryDraft } from "./backups";
import { Conditions } from "../../components/conditions";
import { DialogButton, useAction } from "../../components/form";
import { bytes, duration } from "../../components/format";
import { act, Button, Command, Dialog, Refusal } from "../../components/parts";
import { DeletedDomains } from "./restore";
import { may, mayInAPool, mayInAProject } from "../../api/rights";
import { running } from "../../api/store";
import { TaskProgress } from "../../components/taskprogress";
import type { Repository } from "../../api/types";

export function AddDialog({ onClose, onAdded = onClose }: { onClose: () => void; onAdded?: () => void }) {
  const [draft, setDraft] = useState<RepositoryDraft>(() => ({
    ...{ name: "", kind: "nfs", place: "", key: newKey() },
    ...{ access_key: "", secret_key: "", region: "", http: false, lock_days: "0" },
  }));
  const [state, setState] = useState({ busy: false, refused: "" });
  const set = (change: Partial<RepositoryDraft>) => setDraft({ ...draft, ...change });
  const text = (key: Exclude<keyof RepositoryDraft, "kind" | "http">, more = {}) => (
    <input name={key} value={draft[key]} onInput={(event) => set({ [key]: event.currentTarget.value })} {...more} />
  );

  async function submit(event: Event) {
    event.preventDefault();
    setState({ busy: true, refused: "" });
    try {
      await post("repositories", { repository: repositoryOf(draft) });
      onAdded();
    } catch (problem) {
      setState({ busy: false, refused: (problem as Problem).message });
    }
  }

  return (
    <Dialog title="Add a repository" onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label>
          Name
          {text("name", { required: true })}
        </label>
        <label>
          Kind
          <select
            name="kind"
            value={draft.kind}
            onChange={(event) => set({ kind: event.currentTarget.value as RepositoryDraft["kind"] })}
          >
            {Object.entries(PLACES).map(([kind, { label }]) => (
              <option value={kind}>{label}</option>
            ))}
          </select>
        </label>
        <label class="whole">
          Address, such as {PLACES[draft.kind].example}
          {text("place", { required: true })}
          <span class="hint">Choose other storage than that of your pools, or one failure takes both.</span>
        </label>
        {draft.kind === "s3" && (
          <>
            <label>
              Access key
              {text("access_key", { required: true, autocomplete: "off" })}
            </label>
            <label>
              Secret key
              {text("secret_key", { required: true, type: "password", autocomplete: "off" })}
            </label>
            <label>
              Region
              {text("region", { placeholder: "us-east-1" })}
            </label>
            <label>
              Days for which nobody can delete a backup
              {text("lock_days", { type: "number", min: 0 })}
            </label>
            <label class="check">
              <input
                type="checkbox"
                checked={draft.http}
                onChange={(event) => set({ http: event.currentTarget.checked })}
              />
              Connect without TLS
            </label>
          </>
        )}
        <label class="whole">
          Key of the repository; if it exists already, enter its own key
          {text("key", { required: true, pattern: "\\s*[0-9a-fA-F]{64}\\s*", title: "64 hexadecimal digits" })}
        </label>
        <p>
          <a
            class="button"
            download={`${draft.name || "repository"}.key`}
            href={`data:text/plain,${draft.key.trim()}%0A`}
          >
            Download the key
          </a>
        </p>
        <p class="lost">
          All backups are encrypted with this key. It is shown only here: if you lose it together with the hosts, the
          backups are worthless.
        </p>
        <label class="check whole">
          <input type="checkbox" name="kept" required />I have a copy of the key outside of the cluster
        </label>
        <Refusal text={state.refused} />
        <Command text={repositoryCommand(draft)} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary" disabled={state.busy}>
            {state.busy ? "Trying it…" : "Add"}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

/** Stands in for what needs a repository, and offers to add the first. */
export function NoRepository({ onAdded }: { onAdded?: () => void }) {
  const [open, setOpen] = useState(false);
  return (
    <div class="title">
      <p>Backups need a repository, and there is none yet.{!may("cluster") && " An administrator can add one."}</p>
      <Button offered={may("cluster")} kind="primary" onClick={() => setOpen(true)}>
        Add a repository…
      </Button>
      {open && <AddDialog onClose={() => setOpen(false)} onAdded={() => (setOpen(false), onAdded?.())} />}
    </div>
  );
}

function KeyDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const [key, setKey] = useState(newKey);
  const { busy, refusal, perform } = useAction(onClose);
  const title = `Replace the key of ${name}`;
  const line = command("repo", "rotate-key", name, "--key-file", `${name}-new.key`);

  function submit(event: Event) {
    event.preventDefault();
    perform(title, line, () => post(pathOf("repositories", name, "rotate-key"), { new_key: key }));
  }

  return (
    <Dialog title={title} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label class="whole">
          New key; if another cluster has replaced it already, enter that one
          <input
            name="key"
            required
            pattern="[0-9a-fA-F]{64}"
            title="64 hexadecimal digits"
            autocomplete="off"
            value={key}
            onInput={(event) => setKey(event.currentTarget.value.trim())}
          />
        </label>
        <p>
          <a class="button" download={`${name}-new.key`} href={`data:text/plain,${key}%0A`}>
            Download the key
          </a>
        </p>
        <p class="lost">
          Afterwards only this key opens the repository. Existing backups are not encrypted again, and the next backup
          of each domain is a full one.
        </p>
        <label class="check whole">
          <input type="checkbox" name="kept" required />I have a copy of the key outside of the cluster
        </label>
        <Refusal text={refusal} />
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="danger" disabled={busy}>
            Rotate
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function SyncDialog({
  repository,
  others,
  onClose,
}: {
  repository: Repository;
  others: string[];
  onClose: () => void;
}) {
  const sync = repository.sync;
  const [into, setInto] = useState(sync?.into ?? others[0]!);
  const [every, setEvery] = useState(sync ? timeText(sync.every_s) : "1h");
  const [task, setTask] = useState(0);
  const args = ["repo", "sync", repository.name, into];
  const title = `Sync ${repository.name} to a second site`;
  const path = pathOf("repositories", repository.name, "sync");

  async function syncNow() {
    const begin = async () => setTask((await post<{ task: number }>(`${path}/now`, { into })).task);
    await act(`Sync ${repository.name} to ${into}`, command(...args), begin);
  }

  async function set(every_s: number, line: string) {
    if (await act(`Regular sync of ${repository.name} to ${into}`, line, () => post(path, { into, every_s })))
      onClose();
  }

  if (task)
    return (
      <Dialog title={title} onClose={onClose}>
        <TaskProgress id={task} />
        <p class="muted">You can close this window; the sync continues.</p>
      </Dialog>
    );
  return (
    <Dialog title={title} onClose={onClose}>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault();
          set(secondsOf(every), command(...args, "--every", every));
        }}
      >
        <label>
          To the repository
          <select name="into" value={into} disabled={!!sync} onChange={(event) => setInto(event.currentTarget.value)}>
            {others.map((name) => (
              <option value={name}>{name}</option>
            ))}
          </select>
        </label>
        <label>
          Every (10m to 31d)
          <input
            name="every"
            required
            pattern={TIME_PATTERN}
            title="30m, 1h or 7d"
            value={every}
            onInput={(event) => setEvery(event.currentTarget.value)}
          />
        </label>
        <Command text={command(...args, "--every", every)} />
        <footer>
          {sync && (
            <Button
              kind="danger"
              command={command(...args, "--stop")}
              onClick={() => set(0, command(...args, "--stop"))}
            >
              Stop syncing
            </Button>
          )}
          <Button onClick={onClose}>Cancel</Button>
          <Button command={command(...args)} onClick={syncNow}>
            Sync now
          </Button>
          <Button type="submit" kind="primary">
            Save
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function syncText({ sync }: Repository): string {
  if (!sync) return "";
  const last = sync.good_ms ? `last ${duration(Math.max(0, Date.now() - sync.good_ms))} ago` : "not yet";
  return `synced to ${sync.into} every ${timeText(sync.every_s)}, ${last}${sync.reason && `; failed: ${sync.reason}`}`;
}

export function Repositories({ list }: { list: Repository[] }) {
  const [open, setOpen] = useState<{ what: "add" | "sync" | "deleted" | "key"; repository?: Repository }>();
  const close = () => setOpen(undefined);
  const one = open?.repository;
  return (
    <section class="panel" aria-label="Repositories">
      <header class="title">
        <h2>Repositories</h2>
        <div class="actions">
          <Button offered={may("cluster")} command={command("repo", "create")} onClick={() => setOpen({ what: "add" })}>
            Add a repository…
          </Button>
        </div>
      </header>
      <table class="rows">
        <tbody>
          {list.map((repository) => (
            <tr key={repository.name} data-repository={repository.name}>
              <th scope="row">{repository.name}</th>
              <td class="muted">
                {repository.url}
                {repository.lock_days > 0 && `, backups are locked for ${repository.lock_days} days`}
                {!!repository.status?.capacity_bytes && `, ${bytes(repository.status.free_bytes)} free`}
                <Conditions list={repository.conditions} />
              </td>
              <td class={repository.sync?.reason ? "refused" : "muted"}>
                {syncText(repository)}
                {running.value
                  .filter((task) => task.kind === "repository_sync" && task.repository === repository.name)
                  .map((task) => (
                    <TaskProgress key={task.id} id={task.id} />
                  ))}
              </td>
              <td class="actions">
                <Button
                  offered={mayInAProject("snapshot") && mayInAPool("create", "storage")}
                  kind="plain"
                  command={command("backup", "list", "NAME", "--repo", repository.name)}
                  onClick={() => setOpen({ what: "deleted", repository })}
                >
                  Deleted domains…
                </Button>
                <Button
                  offered={may("cluster")}
                  kind="plain"
                  disabled={list.length < 2}
                  title={list.length < 2 ? "Add another repository first" : undefined}
                  command={command("repo", "sync", repository.name, "NAME")}
                  onClick={() => setOpen({ what: "sync", repository })}
                >
                  Sync…
                </Button>
                <Button
                  offered={may("cluster")}
                  kind="plain"
                  command={command("repo", "rotate-key", repository.name, "--key-file", "FILE")}
                  onClick={() => setOpen({ what: "key", repository })}
                >
                  Rotate key…
                </Button>
                <DialogButton
                  offered={may("cluster")}
                  plain
                  danger
                  label="Remove"
                  title={`Remove repository ${repository.name}`}
                  text={() =>
                    "The cluster forgets its key. The backups in it stay; to read them, add it again with the same key."
                  }
                  command={() => command("repo", "delete", repository.name)}
                  run={() => post(pathOf("repositories", repository.name), {}, "DELETE")}
                />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {list.length === 0 && <p class="muted">Backups need a repository.</p>}
      {open?.what === "add" && <AddDialog onClose={close} />}
      {one && open.what === "deleted" && <DeletedDomains repository={one.name} onClose={close} />}
      {one && open.what === "key" && <KeyDialog name={one.name} onClose={close} />}
      {one && open.what === "sync" && (
        <SyncDialog
          repository={one}
          others={list.map(({ name }) => name).filter((name) => name !== one.name)}
          onClose={close}
        />
      )}
    </section>
  );
}
