// The page of the user who is logged in: roles, password, second factors and tokens.
import { command } from "../domains/actions";
import { post } from "../../api/api";
import { DialogButton, type Field } from "../../components/form";
import { grantText } from "./grants";
import { hasRole, me } from "../../api/rights";
import { ended } from "../../api/store";
import { NewToken, TokenTable } from "./tokens";

const currentPassword: Field = { name: "password", label: "Your current password", type: "password" };

export function NoRole() {
  const name = me.value!.user.name;
  return (
    <p class="empty">
      You are logged in as {name}, but you have no role yet, so you cannot see or do anything. Ask your administrator
      for one: <code>{command("grant", name, "ROLE")}</code>
    </p>
  );
}

function ChangePassword({ user }: { user: string }) {
  return (
    <DialogButton
      label="Change"
      opener="Change password"
      title="Change your password"
      text={() => "All your logins end, also this one. Your tokens stay valid."}
      fields={[
        currentPassword,
        { name: "new_password", label: "New password, at least 8 characters", type: "password" },
        { name: "again", label: "New password again", type: "password" },
      ]}
      command={() => command("user", "passwd", user)}
      run={async ({ password, new_password, again }) => {
        if (new_password !== again) throw new Error("The new passwords differ: type both again.");
        await post("me/password", { password, new_password }, "PUT");
        ended.value = "Your password was changed: log in again.";
      }}
    />
  );
}

export function AccountPage() {
  const { user, rights, tokens } = me.value!;
  return (
    <>
      <header class="title">
        <h1>{user.name}</h1>
        <div class="actions">
          {user.has_password && <ChangePassword user={user.name} />}
          {!user.oidc && (
            <a class="button" href="#/security">
              Second factors
            </a>
          )}
        </div>
      </header>
      <section class="panel" aria-label="Your roles">
        <h2>Your roles</h2>
        {hasRole.value ? <p>{user.grants.map(grantText).join(", ")}</p> : <NoRole />}
        {rights.length > 0 && <p class="muted">Your rights on the whole cluster: {rights.join(", ")}</p>}
      </section>
      <section class="panel" aria-label="Your tokens and logins">
        <header class="title">
          <h2>Your tokens and logins</h2>
          <div class="actions">
            {user.has_password && (
              <NewToken
                path="me/tokens"
                fields={[currentPassword]}
                command={({ name, days }) =>
                  command("token", "create", `${user.name}.${name || "NAME"}`, "--user", user.name, "--days", days!)
                }
              />
            )}
          </div>
        </header>
        <TokenTable tokens={tokens} />
        {!user.has_password && (
          <p class="muted">
            {user.oidc
              ? "You log in at the OpenID provider. A program needs a local user: ask your administrator."
              : "The cluster does not store your password. Ask your administrator if you need a token."}
          </p>
        )}
      </section>
    </>
  );
}
