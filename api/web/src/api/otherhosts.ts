// The consoles of the other hosts, for the moment when the host of this page fails.
import type { Host } from "./types";

export interface OtherConsole {
  host: string;
  url: string;
  /** The browser reaches this host in the same way: by its address, or by its name. Not so behind a proxy. */
  alike: boolean;
}

const inUrl = (address: string) => (address.includes(":") ? `[${address}]` : address);

/** here: the URL of this page; own: the host that serves it. Only hosts that were online at the last answer. */
export function otherConsoles(here: string, own: string, hosts: Host[]): OtherConsole[] {
  const { hostname } = new URL(here);
  const [first, ...domain] = hostname.split(".");
  const byName = first === own.toLowerCase();
  const byAddress = hosts.some((host) => host.name === own && inUrl(host.address) === hostname);
  return hosts
    .filter((host) => host.name !== own && host.state === "online")
    .map((host) => {
      const url = new URL(here);
      url.hostname = byName ? [host.name, ...domain].join(".") : inUrl(host.address);
      return { host: host.name, url: url.href, alike: byName || byAddress };
    });
}
