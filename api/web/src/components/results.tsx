// Runs an action on several objects, and shows a result for each.
import { signal } from "@preact/signals";
import { refresh } from "../api/store";
import { count } from "./format";
import { Dialog, State } from "./parts";

/** Each takes one of the browser's six connections until its task ends, and the page needs some to stay current. */
const AT_ONCE = 3;
const SHOWN = 200; // results

interface Result {
  name: string;
  run: () => Promise<unknown>;
  /** Requests of a higher order are sent when those of the lower ones have been answered. */
  order?: number;
  state: "waiting" | "done" | "failed";
  text?: string;
}

const results = signal<{ label: string; thing: string; list: Result[] } | null>(null);

/** Sends the requests, a few at a time. The <Results> of that `thing` shows how each has ended. */
export async function runAll(label: string, thing: string, requests: Pick<Result, "name" | "run" | "order">[]) {
  const list = requests.map((request): Result => ({ ...request, state: "waiting" }));
  async function work(queue: Result[]) {
    for (let item = queue.shift(); item; item = queue.shift()) {
      try {
        // The reply names the task if that has not ended within the time to wait.
        const { task } = (await item.run()) as { task?: number };
        if (task) item.text = `continues as task ${task}`;
        else item.state = "done";
      } catch (error) {
        Object.assign(item, { state: "failed", text: (error as Error).message });
      }
      // A dialog that was closed opens again only for a failure.
      if (results.value?.list === list || item.state === "failed") results.value = { label, thing, list };
    }
  }
  results.value = { label, thing, list };
  for (const order of [...new Set(list.map((item) => item.order ?? 0))].sort((a, b) => a - b)) {
    const queue = list.filter((item) => (item.order ?? 0) === order);
    await Promise.all(Array.from({ length: AT_ONCE }, () => work(queue)));
  }
  refresh();
}

/** The dialog with the results of the last action, failures first. */
export function Results({ thing }: { thing: string }) {
  const now = results.value;
  if (now?.thing !== thing) return null;
  const done = now.list.filter((item) => item.state === "done").length;
  const failed = now.list.filter((item) => item.state === "failed");
  return (
    <Dialog wide title={`${now.label}: ${done} of ${now.list.length} done`} onClose={() => (results.value = null)}>
      {failed.length > 0 && <p class="refused">It failed for {count(failed.length, thing)}.</p>}
      <ul class="results" aria-live="polite">
        {[...failed, ...now.list.filter((item) => item.state !== "failed")].slice(0, SHOWN).map((item) => (
          <li key={item.name}>
            <State state={item.state} quiet />
            <b>{item.name}</b>
            <span class="muted">{item.text || item.state}</span>
          </li>
        ))}
      </ul>
    </Dialog>
  );
}
