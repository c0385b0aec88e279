import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { grantedOn, hasRole, may, mayInAPool, me, RIGHTS } from "../src/api/rights";
import type { Domain, Me } from "../src/api/types";

function logIn(rights: string[], ...more: Me["more"]) {
  me.value = {
    user: { name: "anna", has_password: true, pam: false, grants: [] },
    rights,
    more,
    tokens: [],
    token: "",
  };
}

test("cluster permissions apply everywhere, object permissions only to the object", () => {
  logIn(["view"], { kind: "domain", rights: ["operate"], names: ["web1", "vms"] });
  assert.ok(may("view") && may("view", { pool: "vms" }) && may("operate", { domain: "web1" }));
  assert.ok(!may("operate") && !may("operate", { domain: "db1" }) && !may("operate", { pool: "vms" }));
  assert.deepEqual(grantedOn("operate", "domain"), ["web1", "vms"]);
});

test("creating a domain needs all its permissions on one pool", () => {
  const create = { kind: "pool", rights: ["create"], names: ["vms"] };
  logIn([], create, { kind: "pool", rights: ["storage"], names: ["fast"] });
  assert.ok(mayInAPool("create") && !mayInAPool("create", "storage"));
  logIn(["storage"], create);
  assert.ok(mayInAPool("create", "storage"));
});

test("saving a domain needs another right than stopping it", async () => {
  Object.assign(globalThis, {
    location: {},
    addEventListener() {},
    document: new EventTarget(),
    matchMedia: () => new EventTarget(),
  });
  const { actions, possible } = await import("../src/pages/domains/domainactions");
  const web1 = { name: "web1", state: "paused" } as Domain;
  const offered = () => actions.filter((action) => possible(action, web1)).map((action) => action.name);
  logIn(["operate"]);
  assert.deepEqual(offered(), ["unpause", "destroy"]);
  logIn(["snapshot"]);
  assert.deepEqual(offered(), ["save", "backup", "snapshot"]);
  logIn([]);
  assert.ok(offered().length === 0 && !hasRole.value);
});

test("role form lists all permissions", () => {
  const table = readFileSync("../../clusterd/core/model/access/access.c", "utf8");
  const rights = [...table.matchAll(/\[RIGHT_\w+\] = "(\w+)"/g)].map(([, name]) => name);
  assert.deepEqual(Object.keys(RIGHTS).sort(), rights.sort());
});
