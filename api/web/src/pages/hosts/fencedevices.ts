// The fence devices that the form of a host describes. The cluster decides which of their parameters are secret.
import { command } from "../domains/actions";
import type { FenceDevice } from "../../api/types";

export const paramsText = ({ params }: FenceDevice) =>
  params.map(({ key, value, secret }) => `${key}=${secret ? "***" : value}`).join(" ");

function paramsOf({ params = "", password }: Record<string, string>) {
  return [...params.split(/\s+/).filter(Boolean), ...(password ? [`password=${password}`] : [])].map((arg) => {
    const [, key = "", value = arg] = /^([^=]+)=(.*)$/.exec(arg) ?? [];
    return { key, value };
  });
}

/** draft: the values of the form. Throws an error for a parameter that is not KEY=VALUE. */
export function devicesOf(draft: Record<string, string>) {
  const params = paramsOf(draft);
  const wrong = params.findIndex(({ key }) => !key);
  if (wrong >= 0) throw new Error(`Parameter ${wrong + 1} has no key: write KEY=VALUE, without blanks.`);
  return [{ agent: draft.agent, level: 1, params }, ...(draft.watchdog ? [{ agent: "watchdog", level: 2 }] : [])];
}

/** The equivalent command, without the values: any of them may be a secret. */
export function fenceCommand(host: string, draft: Record<string, string>): string {
  const params = paramsOf(draft).map(({ key }) => `${key || "KEY"}=...`);
  return command("fence", "set", host, draft.agent || "AGENT", ...params, ...(draft.watchdog ? ["+", "watchdog"] : []));
}
