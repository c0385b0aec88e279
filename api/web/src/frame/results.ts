// What the search in the header finds: pages, domains, hosts, pools, networks, and actions.
import { pageOf } from "../api/api";
import { domains, hosts } from "../api/store";
import type { Domain, Host } from "../api/types";
import { count } from "../components/format";
import { isOffered, linkOffer, type Offer } from "../components/offer";
import { search } from "../components/search";
import { actions, possible } from "../pages/domains/domainactions";
import { moving } from "../pages/domains/move";
import { hostActions } from "../pages/hosts/hostactions";
import { listOf } from "./inventory";
import { mentions, objectOf, ranked, targets } from "./matching";
import { clusterActions, domainOffer, pageOffer } from "./offers";
import { pages } from "./pages";

/** One that is not offered is shown with the reason as its detail, and cannot be chosen. */
export interface Result extends Offer {
  kind: string;
  detail?: string;
  /** An action whose object the user has not named in full. It is never selected in advance. */
  guessed?: boolean;
}

const OF_A_KIND = 6;
const RESULTS = 14;
/** What other products call the actions on domains. */
const SYNONYMS: Record<string, string[]> = {
  start: ["boot", "power on"],
  shutdown: ["stop"],
  destroy: ["stop", "kill"],
  reboot: ["restart"],
  migrate: ["move"],
};

const has = (text: string, typed: string) => text.toLowerCase().includes(typed.toLowerCase());
const stateOf = (domain: Domain) => domain.state + (domain.host && ` on ${domain.host}`);
const findDomains = (line: string) => domains.value.filter(search(line));
const findHosts = (line: string) =>
  hosts.value.filter(({ name, address, links, labels }) =>
    [name, address, ...links.map((link) => link.address), ...(labels ?? []).map((label) => `@${label}`)].some((text) =>
      has(text, line),
    ),
  );

function domainResults(line: string): Result[] {
  const found = ranked(findDomains(line), line);
  const each = found.slice(0, OF_A_KIND).map((domain) => ({
    ...linkOffer(domain.name, pageOf(domain.name)),
    kind: "Domain",
    detail: [stateOf(domain), ...domain.addresses.slice(0, 2), ...(domain.labels ?? [])].join(" · "),
  }));
  const all = linkOffer(`List all ${count(found.length, "domain")}`, listOf(line), found.length > 1);
  return [...each, { ...all, kind: "Page" }];
}

function hostResults(line: string): Result[] {
  return ranked(findHosts(line), line)
    .slice(0, OF_A_KIND)
    .map(({ name, state, address }) => ({
      ...pageOffer("hosts", name),
      label: name,
      kind: "Host",
      detail: `${state} · ${address}`,
    }));
}

/** For objects that have no page of their own. */
function listedResults(line: string, list: { name: string }[], kind: string, path: string): Result[] {
  const found = list.filter(({ name }) => has(name, line));
  return ranked(found, line)
    .slice(0, OF_A_KIND)
    .map(({ name }) => ({ ...pageOffer(path), label: name, kind }));
}

function pageResults(line: string): Result[] {
  const found = pages.filter(({ title, keywords }) => mentions(`${title} ${keywords}`, line));
  return ranked(
    found.map(({ title, path }) => ({ name: title, path })),
    line,
  ).map(({ name, path }) => ({ ...pageOffer(path), label: name, kind: "Page" }));
}

/** Of several objects, keeps those that allow the action. A single one stays, to say why it does not. */
const allowing = <T>(list: T[], allows: (item: T) => boolean) =>
  list.length > 1 ? list.filter(allows).slice(0, OF_A_KIND) : list;

function actionResult(offer: Offer, name: string, typed: string, state: string): Result {
  const detail = offer.offered === false ? `its state (${state}) or your roles do not allow this` : state;
  return {
    ...offer,
    label: `${offer.label.replace("…", "")}: ${name}`,
    kind: "Action",
    detail,
    guessed: name.toLowerCase() !== typed.toLowerCase(),
  };
}

function domainActionResults(line: string): Result[] {
  return actions.flatMap((action) => {
    const object = objectOf(line, [action.name, action.label, ...(SYNONYMS[action.name] ?? [])]);
    if (object === undefined) return [];
    // "migrate web1 to hostB"
    const [, before = "", host = ""] = /^(\S+) (?:to )?(\S+)$/.exec(object) ?? [];
    const toHost = action.name === "migrate" && hosts.value.some(({ name }) => name === host);
    const typed = toHost ? before : object;
    return allowing(targets(findDomains(typed), typed), (domain) => possible(action, domain)).map((domain) => ({
      ...actionResult(domainOffer(action, domain), domain.name, typed, stateOf(domain)),
      ...(toHost && {
        label: `${action.label}: ${domain.name} → ${host}`,
        take: () => (moving.value = { domain: domain.name, host }),
      }),
    }));
  });
}

function hostActionResults(line: string): Result[] {
  const offersOf = (host?: Host): Record<string, Offer> => (host ? hostActions(host) : {});
  return Object.entries(offersOf(hosts.value[0])).flatMap(([verb, { label }]) => {
    const typed = objectOf(line, [verb, label]);
    if (typed === undefined) return [];
    return allowing(targets(findHosts(typed), typed), (host) => isOffered(offersOf(host)[verb])).map((host) =>
      actionResult(offersOf(host)[verb]!, host.name, typed, `${host.state}, ${host.mode}`),
    );
  });
}

/** Results that only lead somewhere come before actions, so that Enter after a name changes nothing. */
export function results(line: string, pools: { name: string }[], networks: { name: string }[]): Result[] {
  const ofCluster = Object.entries(clusterActions())
    .filter(([id, { label }]) => mentions(`${label} ${id} new create`, line))
    .map(([, offer]) => ({ ...offer, kind: "Action" }));
  if (!line) return [...pageResults("New domain"), ...ofCluster].filter(isOffered);
  const places = [
    ...domainResults(line),
    ...hostResults(line),
    ...listedResults(line, pools, "Pool", "storage"),
    ...listedResults(line, networks, "Network", "networks"),
    ...pageResults(line),
    ...ofCluster,
  ].filter(isOffered);
  const best = ranked(
    places.map((place) => ({ ...place, name: place.label })),
    line,
  );
  return [...best, ...domainActionResults(line), ...hostActionResults(line)].slice(0, RESULTS);
}
