// Which hosts and domains the side bar and the first page show. Both show few, however many there are.
import type { Domain } from "../api/types";

/** The domains by their hosts. Those on no host that the user can see are under "", unless they are stopped. */
export function byPlace(domains: Domain[], hosts: string[]) {
  const onHost = new Map(["", ...hosts].map((name) => [name, [] as Domain[]]));
  const stopped: Domain[] = [];
  for (const domain of domains) {
    if (domain.state === "stopped" || domain.state === "saved") stopped.push(domain);
    else (onHost.get(domain.host) ?? onHost.get("")!).push(domain);
  }
  return { onHost, stopped };
}

/** Returns at most `limit` items in their order. It prefers those that pass the first test, then the second, etc. */
export function foremost<T>(list: T[], limit: number, ...tests: ((item: T) => boolean)[]): T[] {
  const chosen = new Set<T>();
  for (const test of [...tests, () => true])
    for (const item of list) if (chosen.size < limit && test(item)) chosen.add(item);
  return list.filter((item) => chosen.has(item));
}

export const isNotUp = ({ state }: { state: string }) => state !== "online" && state !== "running";

/** The address of the list of domains with this search. */
export const listOf = (search: string) => `#/domains/${encodeURIComponent(search)}`;
