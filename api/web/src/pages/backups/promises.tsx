// Promises: what a loss may cost, and whether that is true.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pageOf, pathOf, post } from "../../api/api";
import { MOMENTS_PATTERN, promiseCommand, promiseOf, TIME_PATTERN, timeText } from "./backups";
import type { PromiseWish } from "./backups";
import { Ask } from "../../components/form";
import { clock, count, duration } from "../../components/format";
import { act, Button, Command, Dialog, State } from "../../components/parts";
import { may } from "../../api/rights";
import type { BackupPromise } from "../../api/types";

const SHOWN = 50;
const TIME = { pattern: TIME_PATTERN, title: "15m, 24h or 7d" };

function PromiseDialog({ promise, onClose }: { promise?: BackupPromise; onClose: () => void }) {
  const [wish, setWish] = useState<PromiseWish>(
    promise
      ? { who: promise.who, lose: timeText(promise.lose_s), back: timeText(promise.back_in_s), at: promise.at }
      : { who: "@all", lose: "24h", back: "15m", at: "03:00" },
  );
  const line = promiseCommand(wish);
  const text = (key: keyof PromiseWish, more = {}) => (
    <input
      name={key}
      required
      value={wish[key]}
      onInput={(event) => setWish({ ...wish, [key]: event.currentTarget.value })}
      {...more}
    />
  );

  async function submit(event: Event) {
    event.preventDefault();
    if (await act(`Promise for ${wish.who}`, line, () => post("promises", { promise: promiseOf(wish) }))) onClose();
  }

  return (
    <Dialog title={promise ? `Edit the promise for ${promise.who}` : "New promise"} onClose={onClose}>
      <form class="fields" onSubmit={submit}>
        <label>
          Domain, @LABEL or @all
          {text("who", { readOnly: !!promise })}
        </label>
        <label>
          Restores are tried at, in the hosts' local time
          {text("at", { pattern: MOMENTS_PATTERN, title: "03:00" })}
        </label>
        <label>
          A loss costs at most the work of
          {text("lose", TIME)}
        </label>
        <label>
          A restored domain is ready after at most
          {text("back", TIME)}
        </label>
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary">
            Save
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function termsText({ lose_s, back_in_s, at }: BackupPromise): string {
  return `lose at most ${timeText(lose_s)}, back in ${timeText(back_in_s)}; tried at ${at}`;
}

function proofText(one: BackupPromise["domains"][number]): string {
  const last = one.proven_ms ? `last proven ${clock(one.proven_ms)} in ${duration(one.took_ms)}` : "not proven yet";
  return [...one.breaches, last, ...(one.tried_now ? ["being tried now"] : [])].join("; ");
}

export function Promises({ list }: { list: BackupPromise[] }) {
  const [edited, setEdited] = useState<BackupPromise | "new">();
  return (
    <section class="panel" aria-label="Promises">
      <header class="title">
        <h2>Promises</h2>
        <div class="actions">
          <Button offered={may("cluster")} command={command("promise")} onClick={() => setEdited("new")}>
            New promise…
          </Button>
        </div>
      </header>
      <table class="hosts">
        {list.map((promise) => (
          <tbody key={promise.who} data-promise={promise.who}>
            <tr>
              <th scope="row">
                <State state={promise.kept ? "ok" : "failed"} quiet /> {promise.who}
              </th>
              <td class="muted">{termsText(promise)}</td>
              <td class="actions">
                <Button
                  offered={may("cluster")}
                  kind="plain"
                  command={command("promise", promise.who)}
                  onClick={() => setEdited(promise)}
                >
                  Edit…
                </Button>
                <Ask
                  offered={may("cluster")}
                  plain
                  danger
                  label="Delete"
                  title={`Delete the promise for ${promise.who}`}
                  text={() => "The cluster no longer tries whether its domains can be restored, and no longer warns."}
                  command={() => command("promise", "delete", promise.who)}
                  run={() => post(pathOf("promises", promise.who), {}, "DELETE")}
                />
              </td>
            </tr>
            {[...promise.domains]
              .sort((a, b) => Number(a.kept) - Number(b.kept))
              .slice(0, SHOWN)
              .map((one) => (
                <tr key={one.domain} data-kept={one.kept}>
                  <td class="indented">
                    <State state={one.kept ? "ok" : "failed"} quiet />{" "}
                    <a href={pageOf(one.domain, "backups")}>{one.domain}</a>
                  </td>
                  <td colSpan={2} class={one.kept ? "muted" : "refused"}>
                    {proofText(one)}
                  </td>
                </tr>
              ))}
            {promise.domains.length === 0 && (
              <tr>
                <td colSpan={3} class="muted indented">
                  There is no such domain with a disk.
                </td>
              </tr>
            )}
            {promise.domains.length > SHOWN && (
              <tr>
                <td colSpan={3} class="muted indented">
                  and {count(promise.domains.length - SHOWN, "more domain")}
                </td>
              </tr>
            )}
          </tbody>
        ))}
      </table>
      {list.length === 0 && (
        <p class="muted">
          No promises: say how much work a loss may cost, and the cluster tries each night whether that is true.
        </p>
      )}
      {edited && <PromiseDialog promise={edited === "new" ? undefined : edited} onClose={() => setEdited(undefined)} />}
    </section>
  );
}
