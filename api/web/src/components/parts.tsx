// Components that the pages share: buttons with their equivalent command, dialogs, states, notifications.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { Declined, pageOf, pathOf } from "../api/api";
import { domainByName, refresh } from "../api/store";
import type { OnHost } from "../api/types";

// ---- notifications about actions and their results

interface Note {
  id: number;
  text: string;
  command: string;
  state: "busy" | "done" | "failed";
}

const NOTE_MS = 6000;
const notes = signal<Note[]>([]);
let lastNote = 0;

function setNote(id: number, change: Partial<Note>) {
  notes.value = notes.value.map((note) => (note.id === id ? { ...note, ...change } : note));
}

function dropNote(id: number) {
  notes.value = notes.value.filter((note) => note.id !== id);
}

/** An error is about what the user did last: it ends with the next action, and with the page. */
export function dropFailures() {
  notes.value = notes.value.filter((note) => note.state !== "failed");
}

export function showFailure(text: string) {
  notes.value = [...notes.value, { id: ++lastNote, text, command: "", state: "failed" }];
}

/** Carries out an action and shows the result. Returns whether it succeeded. */
export async function act(text: string, command: string, request: () => Promise<unknown>): Promise<boolean> {
  const id = ++lastNote;
  dropFailures();
  notes.value = [...notes.value.slice(-3), { id, text, command, state: "busy" }];
  try {
    await request();
    setNote(id, { state: "done" });
    setTimeout(() => dropNote(id), NOTE_MS);
    return true;
  } catch (error) {
    if (error instanceof Declined) dropNote(id);
    else setNote(id, { state: "failed", text: (error as Error).message });
    return false;
  } finally {
    refresh();
  }
}

/** Browsers would wrap a command at the hyphens of its options. */
const unbroken = (line: string) =>
  line.split(/( )/).map((arg) => (/^--[a-z-]{1,24}$/.test(arg) ? <span class="unbroken">{arg}</span> : arg));

export function Notes() {
  return (
    <div class="notes" role="status" aria-live="polite">
      {notes.value.map((note) => (
        <div key={note.id} class={`note ${note.state}`}>
          <p>
            {note.state !== "failed" && <b>{note.state === "done" ? "Done" : "In progress"} · </b>}
            {note.text}
          </p>
          <code>{unbroken(note.command)}</code>
          <button class="plain" aria-label="Close this notification" onClick={() => dropNote(note.id)}>
            ×
          </button>
        </div>
      ))}
    </div>
  );
}

// ---- the equivalent command of the element with the pointer or the focus

const hinted = signal("");

export function CommandLine() {
  useEffect(() => {
    const onTarget = (event: Event) => {
      const at = (event.target as Element).closest?.("[data-command]");
      hinted.value = at?.getAttribute("data-command") ?? "";
    };
    document.addEventListener("pointerover", onTarget);
    document.addEventListener("focusin", onTarget);
    return () => {
      document.removeEventListener("pointerover", onTarget);
      document.removeEventListener("focusin", onTarget);
    };
  }, []);
  return hinted.value ? (
    <div class="command-line" aria-hidden="true">
      <code>{hinted.value}</code>
    </div>
  ) : null;
}

interface ButtonProps {
  /** false: there is no button, because the user may not do this (rights.ts). */
  offered?: boolean;
  command?: string;
  kind?: "primary" | "danger" | "plain";
  disabled?: boolean;
  title?: string;
  type?: "submit" | "button";
  onClick?: () => void;
  children: ComponentChildren;
}

export function Button({ offered = true, command, kind, children, type = "button", ...rest }: ButtonProps) {
  if (!offered) return null;
  return (
    <button type={type} class={kind} data-command={command} aria-description={command} {...rest}>
      {children}
    </button>
  );
}

/** Carries out an action at once. If it would lose data, the cluster asks first (confirm.tsx). */
export function ActionButton({
  run,
  ...button
}: ButtonProps & { title: string; command: string; run: () => Promise<unknown> }) {
  return <Button {...button} onClick={() => act(button.title, button.command, run)} />;
}

/** Opens the console or display in a window of its own and closes it here; renders nothing in such a window. */
export function OwnWindow({ domain, what }: { domain: string; what: string }) {
  if (location.hash.startsWith("#/window/")) return null;
  return (
    <a
      class="button"
      target="_blank"
      href={`#/${pathOf("window", domain, what)}`}
      onClick={() => setTimeout(() => (location.hash = pageOf(domain)))}
    >
      Open in new window
    </a>
  );
}

export function Command({ text }: { text: string }) {
  return (
    <span class="command">
      <code tabIndex={0}>{unbroken(text)}</code>
      <button
        type="button"
        class="plain"
        aria-label={`Copy: ${text}`}
        onClick={() => navigator.clipboard?.writeText(text)}
      >
        Copy
      </button>
    </span>
  );
}

/** Why the cluster has refused a request; nothing if there is no text. */
export function Refusal({ text }: { text: string }) {
  return text ? (
    <p class="refused" role="alert">
      {text}
    </p>
  ) : null;
}

// ---- states

const GOOD = ["up", "running", "online", "connected", "done", "active", "ready", "ok", "passed", "current"];
const BUSY = ["starting", "stopping", "joining", "draining", "waiting", "fencing", "making", "creating", "new", "old"];
const BAD = ["down", "crashed", "failed", "lost", "dead", "error", "differs"];

export function tone(state: string): string {
  if (GOOD.includes(state)) return "good";
  if (BUSY.includes(state) || state === "warning") return "busy";
  return BAD.includes(state) ? "bad" : "idle";
}

/** A state with a mark; the mark's shape differs as well as its colour. */
export function State({ state, quiet }: { state: string; quiet?: boolean }) {
  return (
    <span class={`state ${tone(state)}`} title={state}>
      <span class={quiet ? "hidden" : ""}>{state}</span>
    </span>
  );
}

export function Bar({ share, label }: { share: number; label: string }) {
  const percent = Math.round(100 * Math.min(1, Math.max(0, share)));
  return (
    <span class={`bar ${percent > 90 ? "full" : ""}`} role="img" aria-label={label} title={label}>
      <span style={{ width: `${percent}%` }} />
    </span>
  );
}

// ---- tables

/** columns: their titles; the one with the buttons has none. */
export function Table({ columns, children }: { columns: string[]; children: ComponentChildren }) {
  return (
    <table class="rows">
      <thead>
        <tr>
          {columns.map((title) => (
            <th scope="col">{title || <span class="hidden">Actions</span>}</th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}

/** The hosts that cannot use a pool or a network, with their reasons. */
export function Problems({ hosts }: { hosts: OnHost[] }) {
  const wrong = hosts.filter((at) => !at.ok);
  if (wrong.length === 0) return <State state={hosts.length > 0 ? "ok" : "unknown"} />;
  return (
    <>
      {wrong.map((at) => (
        <p class="state bad">
          {at.host}: {at.reason}
        </p>
      ))}
    </>
  );
}

const LINKS = 8;

export function DomainLinks({ names }: { names: string[] }) {
  const each = [...new Set(names)];
  return (
    <>
      {each.slice(0, LINKS).map((name, i) => (
        <>
          {i > 0 && ", "}
          {domainByName.value.has(name) ? <a href={pageOf(name)}>{name}</a> : name}
        </>
      ))}
      {each.length > LINKS && ` and ${each.length - LINKS} more`}
    </>
  );
}

// ---- dialogs

interface DialogProps {
  title: string;
  wide?: boolean;
  onClose: () => void;
  children: ComponentChildren;
}

export function Dialog({ title, wide, onClose, children }: DialogProps) {
  const self = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    const opener = document.activeElement as HTMLElement;
    self.current?.showModal();
    // Only into a text field: Enter in a list or a checkbox would confirm what the user has not read.
    const first = self.current?.querySelector<HTMLInputElement>("input, select, textarea");
    if (first && ["text", "number", "password", "textarea"].includes(first.type)) first.focus();
    // The browser returns the focus when a dialog is closed, but not when it is removed.
    return () => void setTimeout(() => document.activeElement === document.body && opener.focus());
  }, []);
  return (
    <dialog ref={self} class={wide ? "wide" : ""} aria-label={title} onClose={onClose}>
      <header role="none">
        <h2>{title}</h2>
        <button class="plain" aria-label="Close" onClick={() => self.current?.close()}>
          ×
        </button>
      </header>
      {children}
    </dialog>
  );
}
