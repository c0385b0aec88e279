// Who is told about incidents and problems, and whether the messages arrive (docs/admin/notifications.md).
import { useState } from "preact/hooks";
import { command, splitList } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { DialogButton, type Field, type Values } from "../../components/form";
import { clock, count } from "../../components/format";
import { act, Button, Command, State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { useList } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { NotifyTarget } from "../../api/types";

const isMail = ({ kind }: Values) => kind === "mail";
const isWebhook = (draft: Values) => !isMail(draft);

const fields: Field[] = [
  { name: "name", label: "Name", example: "ops" },
  {
    name: "kind",
    label: "Kind",
    options: [
      ["mail", "Mail"],
      ["webhook", "Webhook, such as Slack or Mattermost"],
    ],
  },
  { name: "to", label: "Recipients", example: "ops@example.com", when: isMail },
  {
    name: "server",
    label: "Server: smtps:// for TLS, smtp:// for STARTTLS",
    example: "smtps://mail.example.com",
    when: isMail,
  },
  { name: "user", label: "User", optional: true, when: isMail },
  { name: "password", label: "Password", type: "password", when: (draft) => isMail(draft) && !!draft.user },
  { name: "from", label: "Sender", example: "gantry@example.com", optional: true, when: isMail },
  { name: "no_tls", type: "checkbox", label: "Without TLS, for a relay in a trusted network", when: isMail },
  { name: "url", label: "URL", example: "https://chat.example.com/hooks/…", when: isWebhook },
  { name: "signing_key", label: "Key that signs the requests", type: "password", optional: true, when: isWebhook },
  {
    name: "header",
    label: "Header, such as Authorization: Bearer TOKEN",
    type: "password",
    optional: true,
    when: isWebhook,
  },
  { name: "ca", label: "Certificate of your own CA (PEM)", type: "lines", optional: true },
  { name: "errors_only", type: "checkbox", label: "Only errors, no warnings" },
];

function targetOf(draft: Values) {
  const { name, server, user, password, from, url, signing_key, header, ca } = draft;
  const where = isMail(draft)
    ? { to: splitList(draft.to!), server, user, password: user && password, from, no_tls: !!draft.no_tls }
    : { url, signing_key, header };
  return { name, ca, errors_only: !!draft.errors_only, ...where };
}

/** Secrets appear as the names of files. */
function commandOf(draft: Values): string {
  const option = (field: string, ...args: string[]) => (draft[field] ? args : []);
  const where = isMail(draft)
    ? [
        `mail:${splitList(draft.to!).join(",") || "ADDRESS"}`,
        ...["--server", draft.server || "URL"],
        ...option("user", "--user", draft.user!, "--password-file", "FILE"),
        ...option("from", "--from", draft.from!),
        ...option("no_tls", "--no-tls"),
      ]
    : [
        "file:FILE",
        ...option("signing_key", "--signing-key-file", "FILE"),
        ...option("header", "--header-file", "FILE"),
      ];
  const more = [...option("ca", "--ca-file", "FILE"), ...option("errors_only", "--for", "errors")];
  return command("notify", "create", draft.name || "NAME", ...where, ...more);
}

function TargetRow({ target: { name, to, server, errors_only, progress } }: { target: NotifyTarget }) {
  const [tested, setTested] = useState("");
  const line = command("notify", "test", name);

  async function test() {
    setTested("");
    const { host, reply } = await post<{ host: string; reply: string }>(pathOf("notifications", name, "test"));
    setTested(`${host} has sent a test message; the server answered: ${reply}`);
  }

  return (
    <tr data-target={name}>
      <th scope="row">{name}</th>
      <td>{to.length > 0 ? `${to.join(", ")} by ${server}` : `Webhook at ${server}`}</td>
      <td>{errors_only ? "Errors" : "Errors and warnings"}</td>
      <td>
        {progress?.failing_ms ? (
          <p class="state bad">
            failing since {clock(progress.failing_ms)}, {count(progress.waiting, "message")} waiting: {progress.reason}
          </p>
        ) : progress?.sent_ms ? (
          <>
            <State state="ok" /> <span class="muted">last message {clock(progress.sent_ms)}</span>
          </>
        ) : (
          <span class="muted">not used yet</span>
        )}
        {!!progress?.dropped && <p class="muted">{count(progress.dropped, "message")} dropped</p>}
        {!!progress?.refused && <p class="muted">{count(progress.refused, "message")} refused</p>}
        <p role="status">{tested}</p>
      </td>
      <td class="actions">
        <Button offered={may("cluster")} kind="plain" command={line} onClick={() => act(`Test of ${name}`, line, test)}>
          Test
        </Button>
        <DialogButton
          offered={may("cluster")}
          plain
          danger
          label="Delete"
          title={`Delete notification target ${name}`}
          text={() => "It gets no more messages, not even those that wait for it."}
          command={() => command("notify", "delete", name)}
          run={() => post(pathOf("notifications", name), {}, "DELETE")}
        />
      </td>
    </tr>
  );
}

export function NotificationsPage() {
  const targets = useList<NotifyTarget>("notifications");
  if (!loaded(targets)) return <Loading reply={targets} title="Notifications" />;
  return (
    <>
      <header class="title">
        <h1>Notifications</h1>
        <div class="actions">
          <DialogButton
            offered={may("cluster")}
            label="Add"
            opener="New target"
            title="Add a notification target"
            text={() => "It is told about failed hosts, failed backups, crashes, and all that needs attention."}
            fields={fields}
            command={commandOf}
            run={(draft) => post("notifications", { target: targetOf(draft) })}
          />
        </div>
      </header>
      <section class="panel" aria-label="Notification targets">
        <Table columns={["Target", "To", "For", "State", ""]}>
          {targets.map((target) => (
            <TargetRow key={target.name} target={target} />
          ))}
        </Table>
        {targets.length === 0 && <p class="muted">None. Nobody is told when a host fails.</p>}
        <Command text={command("notify", "list")} />
      </section>
    </>
  );
}
