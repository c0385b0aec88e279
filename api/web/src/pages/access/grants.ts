// The words and commands for a user's roles.
import { command } from "../domains/actions";
import type { Grant } from "../../api/types";

export const SCOPES = ["domain", "label", "pool", "network", "device", "project"] as const;

const scopeOf = (grant: Partial<Grant>) => SCOPES.find((scope) => grant[scope]);

/** "operator on pool vms", "viewer (group staff)" */
export function grantText(grant: Grant): string {
  const scope = scopeOf(grant);
  return grant.role + (scope ? ` on ${scope} ${grant[scope]}` : "") + (grant.group ? ` (group ${grant.group})` : "");
}

export function grantCommand(verb: "grant" | "revoke", user: string, grant: Partial<Grant>): string {
  const scope = scopeOf(grant);
  return command(verb, user, grant.role!, ...(scope ? [`--${scope}`, grant[scope]!] : []));
}

/** The body of POST users/USER/grants. */
export function grantBody({ domain = "", project = "", ...grant }: Partial<Grant>, take: boolean) {
  return { grant, domain, project, take };
}
