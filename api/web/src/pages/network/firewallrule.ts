// A rule of the firewall from the fields of its form: for the API, and as the words of `clusterctl fw add`.
type Wish = Record<string, string>;

export const takesPorts = ({ protocol }: Wish) => ["tcp", "udp", "sctp"].includes(protocol!);

const portsOf = (wish: Wish) => (takesPorts(wish) ? wish.ports!.trim() : "");
const peerOf = (wish: Wish) => (wish.protocol === "none" ? "" : wish.peer!.trim());

/** Throws if the ports are no numbers from 1 on, because the API takes 0 for all ports. */
export function ruleOf(wish: Wish) {
  const ports = /^(?:([1-9]\d*)(?:-([1-9]\d*))?)?$/.exec(portsOf(wish));
  if (!ports) throw new Error("A rule has one port, or one range such as 5000-5100.");
  const [, first = "0", last = first] = ports;
  const { direction, protocol, comment } = wish;
  return { direction, protocol, port_first: Number(first), port_last: Number(last), peer: peerOf(wish), comment };
}

export function wordsOfRule(wish: Wish): string[] {
  const { direction, protocol, comment } = wish;
  const peer = protocol === "none" ? [] : [direction === "in" ? "from" : "to", peerOf(wish) || "PEER"];
  const service = portsOf(wish) ? `${protocol}/${portsOf(wish)}` : protocol!;
  return [direction!, service, ...peer, ...(comment ? ["--comment", comment] : [])];
}
