// A rule of the firewall from the fields of its form: for the API, and as the words of `clusterctl fw add`.
type Draft = Record<string, string>;

export const takesPorts = ({ protocol }: Draft) => ["tcp", "udp", "sctp"].includes(protocol!);

const portsOf = (draft: Draft) => (takesPorts(draft) ? draft.ports!.trim() : "");
const peerOf = (draft: Draft) => (draft.protocol === "none" ? "" : draft.peer!.trim());

/** Throws if the ports are no numbers from 1 on, because the API takes 0 for all ports. */
export function ruleOf(draft: Draft) {
  const ports = /^(?:([1-9]\d*)(?:-([1-9]\d*))?)?$/.exec(portsOf(draft));
  if (!ports) throw new Error("A rule has one port, or one range such as 5000-5100.");
  const [, first = "0", last = first] = ports;
  const { direction, protocol, comment } = draft;
  const ip_protocol = protocol === "other" ? Number(draft.number) || 0 : 0;
  const range = { port_first: Number(first), port_last: Number(last) };
  return { direction, protocol, ip_protocol, ...range, peer: peerOf(draft), comment };
}

export function argsOfRule(draft: Draft): string[] {
  const { direction, protocol, comment } = draft;
  const preposition = direction === "in" || direction === "spoof" ? "from" : "to";
  const peer = protocol === "none" ? [] : [preposition, peerOf(draft) || "PEER"];
  const name = protocol === "other" ? `ip/${draft.number?.trim() || "NUMBER"}` : protocol!;
  const service = portsOf(draft) ? `${name}/${portsOf(draft)}` : name;
  return [direction!, service, ...peer, ...(comment ? ["--comment", comment] : [])];
}
