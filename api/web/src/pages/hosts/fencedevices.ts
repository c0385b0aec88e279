// The fence devices that the form of a host describes. The cluster decides which of their parameters are secret.
import { command } from "../domains/actions";
import type { FenceDevice } from "../../api/types";

export const paramsText = ({ params, timeout_s }: FenceDevice) =>
  [
    ...params.map(({ key, value, secret }) => `${key}=${secret ? "***" : value}`),
    ...(timeout_s ? [`(timeout ${timeout_s}s)`] : []),
  ].join(" ");

function paramsOf(params: string, password?: string) {
  return [...params.split(/\s+/).filter(Boolean), ...(password ? [`password=${password}`] : [])].map((arg) => {
    const [, key = "", value = arg] = /^([^=]+)=(.*)$/.exec(arg) ?? [];
    return { key, value };
  });
}

/** The parameters of each device of the first level. They share the agent and the password. */
const levelOf = ({ params = "", second = "", password }: Record<string, string>) =>
  [params, ...(second.trim() ? [second] : [])].map((text) => paramsOf(text, password));

/** draft: the values of the form. Throws an error for a parameter that is not KEY=VALUE, or an invalid timeout. */
export function devicesOf(draft: Record<string, string>) {
  const timeout_s = Number(draft.timeout);
  if (draft.timeout && !(Number.isInteger(timeout_s) && timeout_s >= 1 && timeout_s <= 3600))
    throw new Error("The timeout must be from 1 to 3600 seconds.");
  const level = levelOf(draft).map((params, i) => {
    const wrong = params.findIndex(({ key }) => !key);
    const which = `Parameter ${wrong + 1}${i ? " of the second device" : ""}`;
    if (wrong >= 0) throw new Error(`${which} has no key: write KEY=VALUE, without blanks.`);
    return { agent: draft.agent, level: 1, params, ...(draft.timeout ? { timeout_s } : {}) };
  });
  return [...level, ...(draft.watchdog ? [{ agent: "watchdog", level: 2 }] : [])];
}

/** The equivalent command, without the values: any of them may be a secret. */
export function fenceCommand(host: string, draft: Record<string, string>): string {
  const level = levelOf(draft).flatMap((params, i) => [
    ...(i ? [","] : []),
    draft.agent || "AGENT",
    ...params.map(({ key }) => `${key || "KEY"}=...`),
  ]);
  const watchdog = draft.watchdog ? ["+", "watchdog"] : [];
  return command("fence", "set", host, ...level, ...watchdog, ...(draft.timeout ? ["--timeout", draft.timeout] : []));
}
