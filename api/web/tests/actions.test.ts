import assert from "node:assert/strict";
import { test } from "node:test";
import { command } from "../src/pages/domains/actions";

test("displayed commands are shell-quoted", () => {
  assert.equal(command("migrate", "web1", "hostC"), "clusterctl migrate web1 hostC");
  assert.equal(command("clone", "debian", "web[1-20]"), "clusterctl clone debian 'web[1-20]'");
  assert.equal(command("snapshot", "create", "web1", "it's"), "clusterctl snapshot create web1 'it'\\''s'");
});
