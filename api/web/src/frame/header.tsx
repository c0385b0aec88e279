// The header of all pages, and the place of the side bar: beside the page, or in a drawer if the window is narrow.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { hasRole, me } from "../api/rights";
import { connected, logout, overview, running, session } from "../api/store";
import { count } from "../components/format";
import { linkOffer, OfferButton, opened } from "../components/offer";
import { Command, Dialog, showFailure } from "../components/parts";
import { flipTheme } from "../components/theme";
import { command } from "../pages/domains/actions";
import { PresentProblems, Risks, RunningTasks } from "./problems";
import { SearchBox } from "./searchbox";
import type { Problem } from "../api/api";
import "./frame.css";

const NARROW = matchMedia("(max-width: 900px)"); // as in frame.css
const narrow = signal(NARROW.matches);
NARROW.addEventListener("change", () => (narrow.value = NARROW.matches));

function ProblemsDialog({ onClose }: { onClose: () => void }) {
  return (
    <Dialog wide title="Problems" onClose={onClose}>
      <p>{connected.value ? overview.value?.health.text : "State unknown: the host of this page does not answer."}</p>
      <PresentProblems />
      {!!overview.value?.risk_count && <h3>Before the next failure</h3>}
      <Risks />
      <Command text={command("status")} />
    </Dialog>
  );
}

function TasksDialog({ onClose }: { onClose: () => void }) {
  return (
    <Dialog wide title="Running tasks" onClose={onClose}>
      {running.value.length > 0 ? <RunningTasks /> : <p class="muted">No task is running.</p>}
      <Command text={command("task", "list", "--running")} />
      <footer>
        <OfferButton offer={linkOffer("All tasks", "#/tasks")} />
      </footer>
    </Dialog>
  );
}

function Indicators() {
  if (!connected.value || !overview.value) return <span class="indicator muted">State unknown</span>;
  const { problem_count: problems, health } = overview.value;
  const tasks = running.value.length;
  return (
    <>
      <button
        class={`plain indicator ${problems > 0 ? health.severity : ""}`}
        data-problems={problems}
        title={health.text}
        onClick={() => (opened.value = (close) => <ProblemsDialog onClose={close} />)}
      >
        <span aria-live="polite">{problems > 0 ? count(problems, "problem") : "No problems"}</span>
      </button>
      <button
        class={`plain indicator ${tasks > 0 ? "active" : ""}`}
        data-tasks={tasks}
        onClick={() => (opened.value = (close) => <TasksDialog onClose={close} />)}
      >
        {tasks > 0 ? count(tasks, "task") : "No tasks"}
      </button>
    </>
  );
}

const notifyUnlessEnded = ({ status, message }: Problem) =>
  status === 401 || showFailure(`You are still logged in. ${message}`);

function SessionButtons() {
  return (
    <div class="session">
      <button class="plain" onClick={flipTheme} aria-label="Switch between light and dark">
        ◐
      </button>
      <button class="plain" onClick={() => logout().catch(notifyUnlessEnded)}>
        Log out
      </button>
    </div>
  );
}

function Drawer({ children }: { children: ComponentChildren }) {
  const [open, setOpen] = useState(false);
  // A click on the backdrop has the dialog as its target.
  const leaves = (target: Element) => target.matches("dialog") || target.closest("a");
  return (
    <div class="drawer" onClick={(event) => leaves(event.target as Element) && setOpen(false)}>
      <button aria-haspopup="dialog" onClick={() => setOpen(true)}>
        Menu
      </button>
      {open && (
        <Dialog title={session.value!.cluster_name} onClose={() => setOpen(false)}>
          {children}
          <SessionButtons />
        </Dialog>
      )}
    </div>
  );
}

/** children: the side bar. */
export function Header({ children }: { children: ComponentChildren }) {
  return (
    <>
      <header class="top">
        {narrow.value ? (
          <Drawer>{children}</Drawer>
        ) : (
          <a class="brand" href="#/">
            <img src="icon.svg" alt="" width="20" height="20" />
            <span class="name">{session.value!.cluster_name}</span>
          </a>
        )}
        <SearchBox placeholder={narrow.value ? "Search" : "Search, or run an action"} />
        {hasRole.value && <Indicators />}
        <a class="user" href="#/account" title="Your account">
          {me.value!.user.name}
        </a>
        {!narrow.value && <SessionButtons />}
      </header>
      {!narrow.value && <div class="side">{children}</div>}
    </>
  );
}
