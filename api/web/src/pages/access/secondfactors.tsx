// The user's own second factors: one-time codes and security keys.
import { useEffect, useState } from "preact/hooks";
import { command } from "../domains/actions";
import { get, pathOf, post } from "../../api/api";
import { DialogButton, useAction, useFields } from "../../components/form";
import { clock } from "../../components/format";
import { Button, Dialog, Refusal, Table } from "../../components/parts";
import { createKey, type Factor } from "./securitykey";
import { begin, enrolling, events, logout, useResponse } from "../../api/store";
import { loaded, Loading, type Reply } from "../../components/loading";
import type { CtlFactorOffer, CtlFactorsAre } from "../../api/types";

const QR_MARGIN = 4;

/** Black on white in both themes: not all apps read other colours. */
function QrCode({ text }: { text: string }) {
  const rows = text.trim().split("\n");
  const size = rows.length + 2 * QR_MARGIN;
  const squares = rows.flatMap((row, y) =>
    [...row].map((mark, x) => (mark === "#" ? `M${x + QR_MARGIN} ${y + QR_MARGIN}h1v1h-1z` : "")),
  );
  return (
    <svg role="img" aria-label="QR code of the secret" width="225" viewBox={`0 0 ${size} ${size}`}>
      <rect width={size} height={size} fill="white" />
      <path d={squares.join("")} fill="black" shape-rendering="crispEdges" />
    </svg>
  );
}

function AddCodes({ user, onClose }: { user: string; onClose: () => void }) {
  const reply = useResponse(() => post<CtlFactorOffer>("me/factors/offer"), []);
  const offer = reply instanceof Error ? undefined : reply;
  const { busy, refusal, perform } = useAction(onClose);
  const [{ name, code }, inputs] = useFields([
    { name: "name", label: "Name", initial: "phone" },
    { name: "code", label: "Code that the app shows" },
  ]);

  function submit(event: Event) {
    event.preventDefault();
    perform("Add an authenticator app", command("mfa", "create", user, name!), () =>
      post("me/factors", { name, code, totp_secret: offer!.totp_secret }),
    );
  }

  return (
    <Dialog title="Add an authenticator app" onClose={onClose}>
      <form onSubmit={submit}>
        {offer && (
          <>
            <p>Scan this with the app, or type the secret into it.</p>
            <QrCode text={offer.qr} />
            <code data-secret>{offer.totp_secret.replace(/.{4}(?=.)/g, "$& ")}</code>
            {inputs}
          </>
        )}
        <Refusal text={reply instanceof Error ? reply.message : refusal} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary" disabled={!offer || busy}>
            Add
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

async function addKey(name: string, mine: CtlFactorsAre) {
  const offer = await post<CtlFactorOffer>("me/factors/offer", { origin: location.origin });
  await post("me/factors", { name, key: await createKey(offer, mine.user, mine.factors) });
}

function FactorRow({ factor, mine, reload }: { factor: Factor; mine: CtlFactorsAre; reload: () => void }) {
  return (
    <tr data-factor={factor.name}>
      <th scope="row">{factor.name}</th>
      <td>{factor.kind === "totp" ? "authenticator app" : `security key for ${factor.origin}`}</td>
      <td>{clock(factor.created_ms)}</td>
      <td class="actions">
        <DialogButton
          plain
          danger
          label="Delete"
          title={`Delete second factor ${factor.name}`}
          text={() =>
            mine.factors.length > 1
              ? "Your other factors stay."
              : "Afterwards your password is enough to log in. If the cluster requires a factor, you are logged out."
          }
          command={() => command("mfa", "delete", mine.user, factor.name)}
          run={() => post(pathOf("me", "factors", factor.name), {}, "DELETE").then(reload)}
        />
      </td>
    </tr>
  );
}

export function SecondFactors() {
  const [mine, setMine] = useState<Reply<CtlFactorsAre>>();
  const [adding, setAdding] = useState(false);
  const reload = () => void get<CtlFactorsAre>("me/factors").then(setMine, setMine);
  useEffect(reload, [events.value, adding]);
  const enrolled = loaded(mine) && mine.factors.length > 0;
  useEffect(() => void (enrolling.value && enrolled && begin()), [enrolled]);
  if (!loaded(mine)) return <Loading reply={mine} title="Second factors" />;
  return (
    <>
      <header class="title">
        <h1>Second factors</h1>
        {!mine.oidc && (
          <div class="actions">
            <Button onClick={() => setAdding(true)}>Add authenticator app…</Button>
            <DialogButton
              label="Add"
              opener="Add security key"
              title="Add a security key"
              text={() => "The browser will ask you to touch the key."}
              fields={[{ name: "name", label: "Name", initial: "key" }]}
              command={() => command("mfa", "list", mine.user)}
              run={({ name }) => addKey(name!, mine).then(reload)}
            />
          </div>
        )}
      </header>
      <section class="panel" aria-label="Second factors">
        {mine.factors.length > 0 && (
          <Table columns={["Name", "Kind", "Added", ""]}>
            {mine.factors.map((factor) => (
              <FactorRow key={factor.name} factor={factor} mine={mine} reload={reload} />
            ))}
          </Table>
        )}
        <p class="muted">
          {mine.oidc
            ? "You log in at the OpenID provider, which also manages your second factors."
            : mine.factors.length > 0
              ? "You need one of them after your password. If you lose all of them, ask an administrator."
              : enrolling.value
                ? "This cluster requires a second factor. Add one to continue."
                : "None. Your password is enough to log in."}
        </p>
      </section>
      {adding && <AddCodes user={mine.user} onClose={() => setAdding(false)} />}
    </>
  );
}

/** The only page of a user without the second factor that the cluster requires. */
export function Enrollment() {
  return (
    <main>
      <SecondFactors />
      <Button onClick={() => logout().catch(begin)}>Log out</Button>
    </main>
  );
}
