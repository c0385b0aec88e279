import assert from "node:assert/strict";
import { test } from "node:test";
import { namesOf } from "../src/pages/domains/clone";

test("clone name ranges are expanded", () => {
  assert.deepEqual(namesOf("web[9-11]b"), ["web9b", "web10b", "web11b"]);
  assert.deepEqual(namesOf("web[08-10]"), ["web08", "web09", "web10"]);
  assert.deepEqual(namesOf("web1"), ["web1"]);
});
