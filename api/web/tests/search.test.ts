import assert from "node:assert/strict";
import { test } from "node:test";
import { search, searchFault } from "../src/components/search";
import type { Domain } from "../src/api/types";

const domain = (name: string, more: Partial<Domain> = {}) =>
  ({
    name,
    host: "hostA",
    state: "running",
    ha: true,
    memory_bytes: 2 ** 30,
    vcpus: 1,
    labels: [],
    addresses: [],
    macs: [],
    ...more,
  }) as Domain;

const all = [
  domain("web1", { labels: ["tier=web", "env=prod"], addresses: ["10.0.0.1", "fd00::1"], macs: ["00:16:3e:ab:00:01"] }),
  domain("web2", { host: "hostB", labels: ["tier=web"], state: "paused" }),
  domain("db1", { memory_bytes: 8 * 2 ** 30, vcpus: 4, ha: false, addresses: ["10.0.0.17"] }),
  domain("oldweb", { host: "" }),
];

function found(line: string): string {
  return all
    .filter(search(line))
    .map((d) => d.name)
    .join(" ");
}

test("search matches all terms", () => {
  assert.equal(found(""), "web1 web2 db1 oldweb");
  assert.equal(found("web"), "web1 web2 oldweb");
  assert.equal(found("web*"), "web1 web2");
  assert.equal(found("web host:hostB"), "web2");
  assert.equal(found("ha:no"), "db1");
});

test("labels are found by key, and by value", () => {
  assert.equal(found("@tier=web"), "web1 web2");
  assert.equal(found("label:env"), "web1");
});

test("NOT and minus negate a search term", () => {
  assert.equal(found("web NOT @tier=web"), "oldweb");
  assert.equal(found("-web"), "db1");
  assert.equal(found("NOT -db1"), "db1");
  assert.equal(found("NOT state:running web"), "web2");
});

test("search compares numbers with units", () => {
  assert.equal(found("memory>4G"), "db1");
  assert.equal(found("vcpus<2 memory=1G"), "web1 web2 oldweb");
});

test("search matches no unknown field and takes special characters literally", () => {
  assert.equal(found("colour:red"), "");
  assert.equal(found("web.*"), "");
});

test("plain search term matches state, host or label; unknown fields are reported", () => {
  assert.equal(found("paused"), "web2");
  assert.equal(found("hostB"), "web2");
  assert.equal(found("env=prod"), "web1");
  assert.equal(found("name:db"), "db1");
  assert.match(searchFault("web -nonsense:3")!, /no field 'nonsense'/);
  assert.equal(searchFault("host:hostB"), undefined);
});

test("a whole address finds only its domain, and a prefix finds all", () => {
  for (const line of ["10.0.0.1", "fd00::1", "00:16:3E:AB", "mac:ab:00"]) assert.equal(found(line), "web1", line);
  assert.equal(found("10.0.0."), "web1 db1");
  assert.equal(searchFault("fd00::2"), undefined);
});

test("a host, a label or an IPv6 address does not match a longer one without a wildcard", () => {
  const other = domain("x", { host: "node10", labels: ["tier=db-test"], addresses: ["fd00::17"] });
  for (const line of ["host:node1", "@tier=db", "@tie", "label:db", "fd00::1"]) assert.ok(!search(line)(other), line);
  for (const line of ["host:node1*", "host:NODE10", "@tier=db*", "@tier", "fd00::"])
    assert.ok(search(line)(other), line);
});
