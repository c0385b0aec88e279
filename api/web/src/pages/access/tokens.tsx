// Lists, creates and revokes tokens: all of them on the page Users, and a user's own on the account page.
import { useState } from "preact/hooks";
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { DialogButton, type Field, type Values } from "../../components/form";
import { Button, Command, Dialog, Table } from "../../components/parts";
import { me } from "../../api/rights";
import type { CtlTokenMade, Token } from "../../api/types";

const day = (ms: number) => new Date(ms).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

interface NewTokenProps {
  path: string;
  /** In addition to the name and the lifetime. */
  fields: Field[];
  command: (values: Values) => string;
}

export function TokenDialog({ title, token, onClose }: { title: string; token: string; onClose: () => void }) {
  return (
    <Dialog wide title={title} onClose={onClose}>
      <p>Copy the token now. The cluster stores only its hash and cannot show it again.</p>
      <Command text={token} />
      <footer>
        <Button onClick={onClose}>Done</Button>
      </footer>
    </Dialog>
  );
}

export function NewToken({ path, fields, command }: NewTokenProps) {
  const [made, setMade] = useState<CtlTokenMade>();
  return (
    <>
      <DialogButton
        label="Create"
        opener="New token"
        title="Create a token"
        text={() => "A program that has the token can do everything that its user can do."}
        fields={[
          { name: "name", label: "Name", example: "nightly" },
          { name: "days", label: "Valid for (days)", type: "number", initial: "90" },
          ...fields,
        ]}
        command={command}
        run={async (draft) => setMade(await post<CtlTokenMade>(path, { ...draft, days: Number(draft.days) }))}
      />
      {made && <TokenDialog title={`Token ${made.name}`} token={made.token} onClose={() => setMade(undefined)} />}
    </>
  );
}

export function TokenTable({ tokens }: { tokens: Token[] }) {
  return (
    <Table columns={["Token", "User", "Created", "Valid", ""]}>
      {tokens.map(({ name, user, login, created_ms, expires_ms }) => (
        <tr key={name} data-token={name}>
          <th scope="row">{!login ? name : name === me.value?.token ? "This login" : "Login"}</th>
          <td>{user}</td>
          <td>{day(created_ms)}</td>
          <td>until {day(expires_ms)}</td>
          <td class="actions">
            <DialogButton
              plain
              danger
              label={login ? "End" : "Revoke"}
              title={login ? `End a login of ${user}` : `Revoke token ${name}`}
              text={() => (login ? "That browser is logged out." : "Programs that use it lose their access at once.")}
              command={() => command("token", "delete", name)}
              run={() => post(pathOf("tokens", name), {}, "DELETE")}
            />
          </td>
        </tr>
      ))}
    </Table>
  );
}
