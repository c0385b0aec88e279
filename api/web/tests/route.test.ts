import assert from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, { location: { hash: "#/domains/100%/a%20b" }, addEventListener() {} });
const loading = import("../src/frame/route");

test("an address with an invalid escape is taken literally", async () => {
  assert.deepEqual((await loading).segments.value, ["domains", "100%", "a b"]);
});

test("the end of a request does not take the user from another page", async () => {
  const { openAfter } = await loading;
  await openAfter(Promise.resolve(), "#/domain/first");
  assert.equal(location.hash, "#/domain/first");
  const request = openAfter(Promise.resolve(), "#/domain/second");
  location.hash = "#/domain/db/console";
  await request;
  assert.equal(location.hash, "#/domain/db/console");
});
