// The fence devices that the form of a host describes.
import { command } from "./actions";

/** As fence_param_is_secret() of the cluster, which shows every value that is not marked as secret. */
const isSecret = (key: string) => /pass|secret|token|community|private|priv_/i.test(key) && !key.includes("script");

function paramsOf({ params = "", password }: Record<string, string>) {
  return [...params.split(/\s+/).filter(Boolean), ...(password ? [`password=${password}`] : [])].map((word) => {
    const [, key = "", value = word] = /^([^=]+)=(.*)$/.exec(word) ?? [];
    return { key, value, secret: !key || isSecret(key) };
  });
}

/** wish: the values of the form. Throws an error for a parameter that is not KEY=VALUE. */
export function devicesOf(wish: Record<string, string>) {
  const params = paramsOf(wish);
  const wrong = params.findIndex(({ key }) => !key);
  if (wrong >= 0) throw new Error(`Parameter ${wrong + 1} has no key: write KEY=VALUE, without blanks.`);
  return [{ agent: wish.agent, level: 1, params }, ...(wish.watchdog ? [{ agent: "watchdog", level: 2 }] : [])];
}

/** The equivalent command, without the secrets. */
export function fenceCommand(host: string, wish: Record<string, string>): string {
  const params = paramsOf(wish).map(({ key, value, secret }) => `${key || "KEY"}=${secret ? "..." : value}`);
  return command("fence", "set", host, wish.agent || "AGENT", ...params, ...(wish.watchdog ? ["+", "watchdog"] : []));
}
