// Who has sent a request (docs/admin/audit.md).
import type { Actor } from "../api/types";

/** "console, 192.0.2.7", "command line on hostA". */
export function origin({ via, address, host }: Actor): string {
  if (via === "cli") return `command line on ${host}${address && ` from ${address}`}`;
  return `${via === "api" ? "API" : via}, ${address}`;
}

/** "anna (console, 192.0.2.7)". */
export const byText = (by: Actor) => (by.user ? `${by.user} (${origin(by)})` : origin(by));
