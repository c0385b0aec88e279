import assert from "node:assert/strict";
import { test } from "node:test";
import { bytes, clock, count, duration } from "../src/components/format";

test("sizes are formatted with a unit and at most three digits", () => {
  assert.equal(bytes(0), "0 B");
  assert.equal(bytes(1536 * 2 ** 20), "1.5 GiB");
  assert.equal(bytes(1000 * 2 ** 20), "0.98 GiB");
  assert.equal(bytes(256 * 2 ** 30), "256 GiB");
});

test("durations are rounded for display", () => {
  assert.equal(duration(43.7), "44 ms");
  assert.equal(duration(4449), "4.4 s");
  assert.equal(duration(1760), "1.7 s");
  assert.equal(duration(59_499), "59 s");
  assert.equal(duration(2 * 3_600_000 + 120_000), "2 h 2 min");
  assert.equal(duration(49 * 3_600_000), "2 d 1 h");
});

test("timestamps of other days include the date", () => {
  const noon = new Date(2026, 11, 21, 12, 0, 0).getTime();
  assert.equal(clock(noon, noon + 1000), "12:00:00");
  assert.equal(clock(noon, noon + 86_400_000), "21 Dec 12:00:00");
});

test("counts are pluralized", () => {
  assert.equal(count(1, "host"), "1 host");
  assert.equal(count(0, "host"), "0 hosts");
});
