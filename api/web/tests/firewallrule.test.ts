import assert from "node:assert/strict";
import { test } from "node:test";
import { ruleOf, argsOfRule } from "../src/pages/network/firewallrule";

const draft = { direction: "in", protocol: "tcp", ports: "", peer: "@tier=app", comment: "" };
const ports = (text: string, protocol = "tcp") => {
  const rule = ruleOf({ ...draft, protocol, ports: text });
  return [rule.port_first, rule.port_last];
};

test("firewall rule matches all ports only if the port field is empty", () => {
  assert.deepEqual(ports(""), [0, 0]);
  assert.deepEqual(ports(" 443"), [443, 443]);
  assert.deepEqual(ports("80-90"), [80, 90]);
  for (const text of ["0", "https", "80,443", "80-"]) assert.throws(() => ports(text), /one port/);
});

test("firewall rule omits hidden form fields", () => {
  assert.deepEqual(ports("443", "icmp"), [0, 0]);
  assert.equal(ruleOf({ ...draft, protocol: "none" }).peer, "");
  assert.deepEqual(argsOfRule({ ...draft, direction: "out", protocol: "none", ports: "1" }), ["out", "none"]);
  assert.deepEqual(argsOfRule({ ...draft, ports: "22" }), ["in", "tcp/22", "from", "@tier=app"]);
});

test("firewall rule has a protocol number only for another IP protocol", () => {
  const vrrp = { ...draft, protocol: "other", number: "112" };
  assert.equal(ruleOf(vrrp).ip_protocol, 112);
  assert.equal(ruleOf({ ...vrrp, protocol: "tcp" }).ip_protocol, 0);
  assert.deepEqual(argsOfRule(vrrp), ["in", "ip/112", "from", "@tier=app"]);
});

test("exceptions from the isolation have the words of the command line", () => {
  const any = { ...draft, protocol: "any", peer: "10.0.0.9" };
  assert.deepEqual(argsOfRule({ ...any, direction: "infra" }), ["infra", "any", "to", "10.0.0.9"]);
  assert.deepEqual(argsOfRule({ ...any, direction: "spoof" }), ["spoof", "any", "from", "10.0.0.9"]);
});
