// The audit log: who did what, the newest first (docs/admin/audit.md).
import { useEffect, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { origin } from "../../components/actor";
import { get, type Problem } from "../../api/api";
import { clock, count } from "../../components/format";
import { useFields, type Field, type Values } from "../../components/form";
import { Button, Command, Table } from "../../components/parts";
import { Loading } from "../../components/loading";
import type { AuditEntry, AuditPage, AuditVerified } from "../../api/types";

const DAY_MS = 86_400_000;
const TYPING_MS = 300;

const fields: Field[] = [
  { name: "user", label: "User", optional: true },
  { name: "object", label: "Domain, host or other object", optional: true },
  {
    name: "days",
    label: "Period",
    options: [
      ["366", "Last year"],
      ["30", "Last 30 days"],
      ["7", "Last 7 days"],
      ["1", "Last 24 hours"],
    ],
  },
  { name: "refused", type: "checkbox", label: "Only refusals" },
];

function read({ user, object, days, refused }: Values, after: string): Promise<AuditPage> {
  const since_ms = String(Date.now() - Number(days) * DAY_MS);
  const all = { user, object, since_ms, outcome: refused ? "refused" : "", after };
  const given = Object.entries(all).filter(([, value]) => value);
  return get(`audit?${given.map(([name, value]) => `${name}=${encodeURIComponent(value!)}`).join("&")}`);
}

function commandOf({ user, object, days, refused }: Values): string {
  const options = [user && ["--user", user], object && ["--object", object], refused && ["--refused"]];
  return command("audit", ...options.flatMap((args) => args || []), "--since", `${days}d`);
}

function EntryRow({ entry }: { entry: AuditEntry }) {
  return (
    <tr data-action={entry.action}>
      <td>{clock(entry.time_ms)}</td>
      <th scope="row">{entry.by?.user || "–"}</th>
      <td>
        {entry.by && origin(entry.by)} {entry.by?.token && <span class="muted">token {entry.by.token}</span>}
      </td>
      <td>
        {entry.details ? (
          <details>
            <summary>
              {entry.action} <b>{entry.object}</b>
            </summary>
            <code>{entry.details}</code>
          </details>
        ) : (
          <>
            {entry.action} <b>{entry.object}</b>
          </>
        )}
      </td>
      <td>
        <span class={`state ${entry.outcome === "ok" ? "good" : "bad"}`}>{entry.outcome}</span>{" "}
        <span class="muted">
          {entry.task > 0 && `task ${entry.task} `}
          {entry.reason}
          {entry.omitted > 0 && ` (and ${count(entry.omitted, "refusal")} before it)`}
        </span>
      </td>
    </tr>
  );
}

function Warnings({ texts }: { texts: string[] }) {
  return (
    <>
      {texts.map((text) => (
        <p class="state bad" key={text}>
          {text}
        </p>
      ))}
    </>
  );
}

export function AuditPage() {
  const [draft, form] = useFields(fields);
  const [shown, setShown] = useState<AuditPage>();
  const [after, setAfter] = useState({ draft: "", next: "" });
  const [problem, setProblem] = useState<Problem>();
  const [verified, setVerified] = useState<AuditVerified>();
  const key = JSON.stringify(draft);
  const next = after.draft === key ? after.next : "";
  useEffect(() => {
    let stale = false;
    const show = (page: AuditPage) => {
      setProblem(undefined);
      setShown((old) => (next && old ? { ...page, entries: [...old.entries, ...page.entries] } : page));
    };
    const request = () =>
      read(draft, next).then(
        (page) => stale || show(page),
        (error) => stale || setProblem(error),
      );
    const timer = setTimeout(request, shown && !next ? TYPING_MS : 0);
    if (!next) setAfter({ draft: "", next: "" });
    return () => ((stale = true), clearTimeout(timer));
  }, [key, next]);
  const verify = () => get<AuditVerified>("audit/verify").then(setVerified, setProblem);
  return (
    <>
      <header class="title">
        <h1>Audit</h1>
        <div class="actions">
          <Button command={command("audit", "verify")} onClick={verify}>
            Verify
          </Button>
        </div>
      </header>
      <div role="status">
        {verified?.faults.length === 0 && <p class="state good">No entry was changed or removed.</p>}
        <Warnings
          texts={[
            ...new Set([shown && problem?.message, verified?.faults, verified?.missing, shown?.missing].flat()),
          ].filter((text): text is string => !!text)}
        />
      </div>
      <section class="panel audit" aria-label="Audit log">
        <div class="filters">{form}</div>
        <Table columns={["Time", "User", "From", "Action", "Result"]}>
          {shown?.entries.map((entry) => (
            <EntryRow key={`${entry.chain}-${entry.number}`} entry={entry} />
          ))}
        </Table>
        <Loading reply={shown ?? problem} />
        {shown?.entries.length === 0 && !shown.next && <p class="muted">No entries</p>}
        {shown?.next && <button onClick={() => setAfter({ draft: key, next: shown.next })}>Show older entries</button>}
        <Command text={commandOf(draft)} />
      </section>
    </>
  );
}
