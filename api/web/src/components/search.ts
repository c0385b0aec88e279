// The syntax of the search fields: all words have to match. `web` is part of the name (web*: its beginning) or
// a whole state, host or label. `10.0.3.` or `00:16:3e` is the beginning of an IP or MAC address.
// `host:hostB`, `state:running`, `ha:no` compare a field, `label:tier=web` or `@tier=web` a label, `memory>4G` and
// `vcpus<2` numbers; NOT or a minus negates the next word.
import type { Domain } from "../api/types";

type Test = (domain: Domain) => boolean;

const SIZES: Record<string, number> = {
  K: 2 ** 10,
  M: 2 ** 20,
  G: 2 ** 30,
  T: 2 ** 40,
};
const NUMBERS: Record<string, (d: Domain) => number> = {
  memory: (d) => d.memory_bytes,
  vcpus: (d) => d.vcpus,
  starts: (d) => d.starts,
  id: (d) => d.id,
};

function textTest(value: string): (text: string) => boolean {
  const wanted = value.toLowerCase();
  if (!wanted.includes("*")) return (text) => text.toLowerCase().includes(wanted);
  const pattern = new RegExp(
    `^${wanted
      .split("*")
      .map((part) => part.replace(/[^\w]/g, "\\$&"))
      .join(".*")}$`,
  );
  return (text) => pattern.test(text.toLowerCase());
}

/** Only a * makes it match a part: an action on all domains of node1 must not reach those of node10. */
const wholeTest = (value: string) =>
  value.includes("*") ? textTest(value) : (text: string) => text.toLowerCase() === value.toLowerCase();

const ADDRESS = /^(\d+\.[\d.*]*|[\da-f]{0,4}:[\da-f:.*]*)$/i;

/** A whole IPv4 address finds only itself: an action on what 10.0.0.1 finds must not reach 10.0.0.17. */
function addressTest(term: string): (address: string) => boolean {
  return wholeTest(/^(\d+\.){3}\d+$|::.*\w$/.test(term) ? term : `${term}*`);
}

function termTest(term: string): Test {
  const number = /^(\w+)([<>=])(\d+(?:\.\d+)?)([KMGT]?)$/i.exec(term);
  if (number && NUMBERS[number[1]!]) {
    const [, key, sign, digits, unit] = number;
    const value = Number(digits) * (SIZES[unit!.toUpperCase()] ?? 1);
    return (d) => Math.sign(NUMBERS[key!]!(d) - value) === { "<": -1, "=": 0, ">": 1 }[sign!];
  }
  if (term.startsWith("@")) return labelTest(term.slice(1));
  if (ADDRESS.test(term)) {
    const address = addressTest(term);
    return (d) => d.addresses.some(address) || d.macs.some(address) || d.name.includes(term);
  }
  const colon = term.indexOf(":");
  const value = term.slice(colon + 1);
  const text = textTest(value);
  const whole = wholeTest(value);
  switch (colon > 0 ? term.slice(0, colon).toLowerCase() : "") {
    case "host":
      return (d) => whole(d.host);
    case "state":
      return (d) => text(d.state);
    case "label":
      return labelTest(value);
    case "ha":
      return (d) => d.ha === /^(y|true|on)/i.test(value);
    case "mac":
      return (d) => d.macs.some(text);
    case "uuid":
      return (d) => text(d.uuid);
    case "name":
      return (d) => text(d.name);
    case "":
      return (d) => text(d.name) || [d.state, d.host, ...(d.labels ?? [])].includes(term);
    default:
      return () => false;
  }
}

function labelTest(label: string): Test {
  const text = wholeTest(/[=*]/.test(label) ? label : `${label}=*`);
  return (d) => (d.labels ?? []).some((one) => one === label || text(one));
}

/** Returns why a search text cannot find anything. */
export function searchFault(line: string): string | undefined {
  const fields = ["name", "host", "state", "label", "ha", "mac", "uuid"];
  const wrong = [...line.matchAll(/(?:^|\s)-?(\w+):/g)].find(
    ([, field]) => !fields.includes(field!.toLowerCase()) && !ADDRESS.test(`${field}:`),
  );
  return wrong && `There is no field '${wrong[1]}'. Use ${fields.join(", ")}.`;
}

/** Returns a filter for a search text; an empty one matches everything. */
export function search(line: string): Test {
  const tests: Test[] = [];
  let not = false;
  for (let term of line.trim().split(/\s+/).filter(Boolean)) {
    if (term === "NOT") {
      not = !not;
      continue;
    }
    if (term.length > 1 && term.startsWith("-")) {
      not = !not;
      term = term.slice(1);
    }
    const test = termTest(term);
    tests.push(not ? (d) => !test(d) : test);
    not = false;
  }
  return (d) => tests.every((test) => test(d));
}
