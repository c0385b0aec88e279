// Users with their roles, the roles with their rights, and all tokens (docs/admin/rights.md).
import { command } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { DialogButton, type Field, type Values } from "../../components/form";
import { count } from "../../components/format";
import { grantBody, grantCommand, grantText, SCOPES } from "./grants";
import { Command, Table } from "../../components/parts";
import { me, RIGHTS } from "../../api/rights";
import { useList } from "../../api/store";
import { NewToken, TokenTable } from "./tokens";
import { all, loaded, Loading } from "../../components/loading";
import type { Grant, Role, Token, User } from "../../api/types";

// ---- users

const loginFields = (...more: string[][]): Field[] => [
  {
    name: "login",
    label: "Logs in",
    options: [["password", "With a password"], ["pam", "With an account of the hosts (PAM)"], ...more],
  },
  {
    name: "password",
    label: "Password, at least 8 characters",
    type: "password",
    when: ({ login }) => login === "password",
  },
];
const loginOptions = ({ login }: Values) => (login === "password" ? [] : [`--${login}`]);
const loginBody = ({ login, password }: Values) => (login === "password" ? { password } : { pam: login === "pam" });

function NewUser() {
  return (
    <DialogButton
      label="Create"
      opener="New user"
      title="Create a user"
      text={() => "A new user can do nothing until you grant a role."}
      fields={[{ name: "name", label: "Name" }, ...loginFields(["no-password", "Never: a program with tokens"])]}
      command={(draft) => command("user", "create", draft.name || "NAME", ...loginOptions(draft))}
      run={(draft) => post("users", { name: draft.name, ...loginBody(draft) })}
    />
  );
}

/** Without a user it asks for a group. */
function GrantRole({ user, roles }: { user?: string; roles: Role[] }) {
  const grantOf = ({ role, scope, object }: Values): Partial<Grant> => ({
    role,
    ...(scope ? { [scope]: object || "NAME" } : {}),
  });
  return (
    <DialogButton
      plain
      label="Grant"
      title={`Grant a role to ${user ?? "a group"}`}
      text={({ role }) => `Its rights: ${roles.find((one) => one.name === role)?.rights.join(", ")}`}
      fields={[
        { name: "group", label: "Group of the OpenID provider, or pam:GROUP", when: () => !user },
        { name: "role", label: "Role", initial: "viewer", options: roles.map((role) => [role.name]) },
        {
          name: "scope",
          label: "On",
          optional: true,
          options: [
            ["", "The whole cluster"],
            ...SCOPES.map((scope) => [scope, scope === "label" ? "The domains with a label" : `One ${scope}`]),
          ],
        },
        { name: "object", label: "Its name; of a label: KEY=VALUE", when: ({ scope }) => !!scope },
      ]}
      command={(draft) =>
        grantCommand("grant", user ?? (draft.group || "GROUP"), grantOf(draft)) + (user ? "" : " --group")
      }
      run={(draft) =>
        post(user ? pathOf("users", user, "grants") : "oidc/grants", {
          ...grantBody(grantOf(draft), false),
          group: draft.group,
        })
      }
    />
  );
}

function Groups({ roles }: { roles: Role[] }) {
  const grants = useList<Grant>("group-grants");
  if (!loaded(grants)) return <Loading reply={grants} />;
  return (
    <section class="panel" aria-label="Groups">
      <header class="title">
        <h2>Groups</h2>
        <div class="actions">
          <GrantRole roles={roles} />
        </div>
      </header>
      <Table columns={["Group", "Role", ""]}>
        {grants.map(({ group, ...grant }) => (
          <tr key={grantText({ group, ...grant })} data-group={group}>
            <th scope="row">{group}</th>
            <td>{grantText({ ...grant, group: "" })}</td>
            <td class="actions">
              <DialogButton
                plain
                danger
                label="Revoke"
                title={`Revoke the role ${grant.role} from ${group}`}
                command={() => `${grantCommand("revoke", group, grant)} --group`}
                run={() => post("oidc/grants", { ...grantBody(grant, true), group })}
              />
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

function UserRow({ user, roles }: { user: User; roles: Role[] }) {
  const { name, factors = 0 } = user;
  const grants = user.grants.filter((grant) => !grant.group); // the others are revoked from their group
  const warning = name === me.value?.user.name ? " This is your own user: you may lock yourself out." : "";
  const chosen = ({ grant }: Values) => grants.find((one) => grantText(one) === grant) ?? grants[0]!;
  return (
    <tr data-user={name}>
      <th scope="row">{name}</th>
      <td>
        {user.oidc ? "OpenID" : user.pam ? "PAM" : user.has_password ? "password" : "no password"}
        {factors > 0 && `, ${count(factors, "second factor")}`}
      </td>
      <td>{user.grants.map(grantText).join(", ") || <span class="muted">no role</span>}</td>
      <td class="actions">
        <GrantRole user={name} roles={roles} />
        <DialogButton
          plain
          danger
          offered={grants.length > 0}
          label="Revoke"
          title={`Revoke a role from ${name}`}
          text={() => `Consoles that need the role close at once.${warning}`}
          fields={[{ name: "grant", label: "Role", options: grants.map((grant) => [grantText(grant)]) }]}
          command={(draft) => grantCommand("revoke", name, chosen(draft))}
          run={async (draft) => {
            if (grantText(chosen(draft)) !== draft.grant) throw new Error(`${name} no longer has that role.`);
            await post(pathOf("users", name, "grants"), grantBody(chosen(draft), true));
          }}
        />
        <DialogButton
          plain
          offered={!user.oidc}
          label="Set"
          opener="Password"
          title={`Set the password of ${name}`}
          text={() => "All logins of the user end. Tokens stay valid."}
          fields={loginFields()}
          command={(draft) => command("user", "passwd", name, ...loginOptions(draft))}
          run={(draft) => post(pathOf("users", name, "password"), loginBody(draft), "PUT")}
        />
        <DialogButton
          plain
          danger
          offered={factors > 0}
          label="Delete"
          opener="Delete factors"
          title={`Delete the second factors of ${name}`}
          text={() => "For a user who has lost them all. The password is enough again, and all logins of the user end."}
          command={() => command("mfa", "delete", name, "--all")}
          run={() => post(pathOf("users", name, "factors"), {}, "DELETE")}
        />
        <DialogButton
          plain
          danger
          label="Delete"
          title={`Delete user ${name}`}
          text={() => `The user's tokens and logins end at once.${warning}`}
          command={() => command("user", "delete", name)}
          run={() => post(pathOf("users", name), {}, "DELETE")}
        />
      </td>
    </tr>
  );
}

// ---- roles

function Roles({ roles, users }: { roles: Role[]; users: User[] }) {
  const all = Object.keys(RIGHTS);
  const rightsOf = (draft: Values) => all.filter((right) => draft[right]);
  const holders = (role: string) => users.filter((user) => user.grants.some((grant) => grant.role === role));
  return (
    <section class="panel" aria-label="Roles">
      <header class="title">
        <h2>Roles</h2>
        <div class="actions">
          <DialogButton
            label="Create"
            opener="New role"
            title="Create a role"
            text={() => "Most roles need the right 'view': without it, the console shows nothing."}
            fields={[
              { name: "name", label: "Name", example: "helpdesk" },
              ...Object.entries(RIGHTS).map(([name, permits]): Field => ({
                name,
                label: `${name}: ${permits}`,
                type: "checkbox",
                initial: name === "view" ? "on" : "",
              })),
            ]}
            command={(draft) => command("role", "create", draft.name || "NAME", ...rightsOf(draft))}
            run={(draft) => post("roles", { role: { name: draft.name, rights: rightsOf(draft) } })}
          />
        </div>
      </header>
      <Table columns={["Role", "Rights", "Users", ""]}>
        {roles.map(({ name, rights, built_in }) => (
          <tr key={name} data-role={name}>
            <th scope="row">
              {name} {built_in && <span class="muted">built in</span>}
            </th>
            <td>{rights.length === all.length ? "all" : rights.join(", ")}</td>
            <td>{count(holders(name).length, "user")}</td>
            <td class="actions">
              <DialogButton
                plain
                danger
                offered={!built_in && holders(name).length === 0}
                label="Delete"
                title={`Delete role ${name}`}
                command={() => command("role", "delete", name)}
                run={() => post(pathOf("roles", name), {}, "DELETE")}
              />
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

export function UsersPage() {
  const reply = all(useList<User>("users"), useList<Role>("roles"), useList<Token>("tokens"));
  if (!loaded(reply)) return <Loading reply={reply} title="Users" />;
  const [users, roles, tokens] = reply;
  return (
    <>
      <header class="title">
        <h1>Users</h1>
        <div class="actions">
          <a href="#/projects">Projects and quotas</a>
          <NewUser />
        </div>
      </header>
      <section class="panel" aria-label="Users">
        <Table columns={["User", "Login", "Roles", ""]}>
          {users.map((user) => (
            <UserRow key={user.name} user={user} roles={roles} />
          ))}
        </Table>
        <Command text={command("user", "list")} />
      </section>
      <Groups roles={roles} />
      <Roles roles={roles} users={users} />
      <section class="panel" aria-label="Tokens and logins">
        <header class="title">
          <h2>Tokens and logins</h2>
          <div class="actions">
            <NewToken
              path="tokens"
              fields={[
                {
                  name: "user",
                  label: "Acts as",
                  options: [["", "Choose a user"], ...users.filter((user) => !user.oidc).map((user) => [user.name])],
                },
              ]}
              command={({ name, user, days }) =>
                command("token", "create", name || "NAME", "--user", user || "USER", "--days", days!)
              }
            />
          </div>
        </header>
        <TokenTable tokens={tokens} />
      </section>
    </>
  );
}
