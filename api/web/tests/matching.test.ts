import assert from "node:assert/strict";
import { test } from "node:test";
import { mentions, objectOf, ranked, targets } from "../src/frame/matching";

const named = (...names: string[]) => names.map((name) => ({ name }));

test("a verb may have several words, be cut short, or follow its object", () => {
  for (const line of ["shut down web1", "shutdown  web1", "Shu web1", "web1 shut down"])
    assert.equal(objectOf(line, ["shutdown", "Shut down"]), "web1", line);
  assert.equal(objectOf("start", ["start"]), "");
  for (const line of ["web1", "st web1", "starter", ""]) assert.equal(objectOf(line, ["start"]), undefined, line);
});

test("the name that was typed comes first", () => {
  assert.deepEqual(ranked(named("myweb1", "web10", "Web1", "web1"), "web1"), named("web1", "Web1", "web10", "myweb1"));
});

test("an action on a whole name has no other targets", () => {
  assert.deepEqual(targets(named("web10", "web1"), "web1"), named("web1"));
  assert.deepEqual(targets(named("web10", "web1"), "web"), named("web10", "web1"));
});

test("pages are found by the beginnings of their words, in any order", () => {
  assert.ok(mentions("New domain create vm", "VM new"));
  assert.ok(!mentions("New domain", "main"));
});
