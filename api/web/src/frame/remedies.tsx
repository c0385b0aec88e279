// The button beside a finding, chosen by its kind, and the one of a step in the checklist.
import { pageOf, post } from "../api/api";
import { may } from "../api/rights";
import { domainByName, hosts, useList } from "../api/store";
import type { FenceDevices, Finding } from "../api/types";
import { loaded } from "../components/loading";
import { formOffer, isOffered, linkOffer, OfferButton, type Offer } from "../components/offer";
import { command } from "../pages/domains/actions";
import { hostActions } from "../pages/hosts/hostactions";
import { clusterActions, domainActions, pageOffer } from "./offers";

/** name: of the finding's object. */
type Remedy = (name: string) => Offer | undefined;

const onHost =
  (action: keyof ReturnType<typeof hostActions>): Remedy =>
  (name) => {
    const host = hosts.value.find((one) => one.name === name);
    return host && hostActions(host)[action];
  };

const onDomain =
  (action: string): Remedy =>
  (name) => {
    const domain = domainByName.value.get(name);
    return domain && domainActions(domain)[action];
  };

const armHa: Remedy = () =>
  formOffer({
    offered: may("cluster"),
    label: "Arm HA",
    title: "Arm high availability",
    text: () => "From now on, hosts that do not answer are fenced, and their domains restart on other hosts.",
    command: () => command("ha", "arm"),
    run: () => post("cluster/ha", { armed: true }),
  });

const resumeRoll: Remedy = () =>
  formOffer({
    offered: may("hosts"),
    label: "Resume",
    title: "Resume the rolling maintenance",
    text: () => "The cluster tries the step again at which it has paused. Remove the cause first.",
    command: () => command("cluster", "roll", "resume"),
    run: () => post("cluster/roll/control", { verb: "resume" }),
  });

/** The kinds are those of lib/view/cluster_verify.c and lib/cluster/condition.c. */
const BY_KIND: Record<string, Remedy> = {
  cordoned: onHost("uncordon"),
  probation: onHost("probation"),
  maintenance: onHost("return"),
  "host-not-online": onHost("confirm"),
  "host-unguarded": onHost("confirm"),
  "host-not-seen": onHost("delete"),
  "no-fence-device": onHost("fencing"),
  "no-watchdog": onHost("fencing"),
  "fence-device-failing": onHost("fencing"),
  "fence-unavailable": onHost("fencing"),
  "fence-single-outlet": onHost("fencing"),
  "uplink-down": onHost("drain"),
  "no-capacity": () => pageOffer("whatif"),
  "pool-lost": () => pageOffer("storage"),
  "network-lost": () => pageOffer("networks"),
  "network-cut-off": () => pageOffer("networks"),
  "ca-expiring": () => pageOffer("certificates"),
  "ca-expired": () => pageOffer("certificates"),
  "console-certificate-expiring": () => pageOffer("certificates"),
  "console-certificate-expired": () => pageOffer("certificates"),
  failed: onDomain("start"),
  crashed: onDomain("start"),
  "waits-for-host": onDomain("start"),
  "qemu-outdated": onDomain("live-update"),
  "backup-old": onDomain("backup"),
  "backup-in-future": onDomain("backup"),
  "objective-rpo-exceeded": onDomain("backup"),
  "objective-no-plan": () => clusterActions().backup,
  "not-backed-up": () => clusterActions().backup,
  "quorum-margin": () => clusterActions().hosts,
  // If there is a second link, some workers lack their addresses on it.
  "single-link": () => (hosts.value.some((host) => host.links.length > 1) ? pageOffer("links") : clusterActions().link),
  "fence-share": () => pageOffer("settings"),
  "many-members": () => pageOffer("hosts"),
  differ: () => pageOffer("hosts"),
  disarmed: armHa,
  "roll-paused": resumeRoll,
};

/** Where no dialog helps, or the user may not use it, the button leads to the object. */
const BY_OBJECT: Record<string, Remedy> = {
  host: (name) => pageOffer("hosts", name),
  domain: (name) => linkOffer(`Open ${name}`, pageOf(name)),
  pool: () => pageOffer("storage"),
  volume: () => pageOffer("storage"),
  repository: () => pageOffer("backups"),
  objective: () => pageOffer("backups"),
  rule: () => pageOffer("rules"),
  notification: () => pageOffer("notifications"),
};

/** atObject: on the page of the finding's object. */
export function RemedyButton({ finding, atObject }: { finding: Finding; atObject?: boolean }) {
  const [object = "", ...words] = finding.subject.split(" ");
  const remedies = [BY_KIND[finding.kind], atObject ? undefined : BY_OBJECT[object]];
  return <OfferButton offer={remedies.map((remedy) => remedy?.(words.join(" "))).find(isOffered)} />;
}

/** Offers one host after the other. */
function FencingButton({ kind }: { kind?: "primary" }) {
  const list = useList<FenceDevices>("fence-devices");
  if (!loaded(list)) return null;
  const name = list.find(({ devices }) => devices.length === 0)?.host ?? "";
  const offer = onHost("fencing")(name);
  return (
    <OfferButton kind={kind} offer={offer ? { ...offer, label: `Set the device of ${name}…` } : pageOffer("hosts")} />
  );
}

export function StepButton({ id, kind }: { id: string; kind?: "primary" }) {
  const offers: Record<string, Offer> = {
    ...clusterActions(),
    domain: { ...pageOffer("create"), label: "New domain" },
  };
  return id === "fencing" ? <FencingButton kind={kind} /> : <OfferButton kind={kind} offer={offers[id]} />;
}
