// Requests that start a task for each of several domains succeed even if some of these are refused.
import type { CommandResult } from "../api/types";

export function throwRefusals(items: { result?: CommandResult | null }[]) {
  const refusals = items.flatMap(({ result }) => (result && result.status !== "ok" ? [result.text] : []));
  if (refusals.length > 0) throw new Error(refusals.join("; "));
}
