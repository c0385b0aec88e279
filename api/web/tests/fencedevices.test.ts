import assert from "node:assert/strict";
import { test } from "node:test";
import { devicesOf, fenceCommand } from "../src/pages/hosts/fencedevices";

const draft = { agent: "fence_apc_snmp", params: " ip=192.0.2.9  Community=a=b password_script=/x", password: "p w" };

test("fence form sends the password as a parameter and the watchdog as level 2", () => {
  assert.deepEqual(devicesOf({ ...draft, watchdog: "on" }), [
    {
      agent: "fence_apc_snmp",
      level: 1,
      params: [
        { key: "ip", value: "192.0.2.9" },
        { key: "Community", value: "a=b" },
        { key: "password_script", value: "/x" },
        { key: "password", value: "p w" },
      ],
    },
    { agent: "watchdog", level: 2 },
  ]);
});

test("fence form puts a second device into the first level, with the timeout", () => {
  const two = { agent: "fence_apc_snmp", params: "ip=192.0.2.8", second: "ip=192.0.2.9", timeout: "90" };
  assert.deepEqual(
    devicesOf(two),
    ["192.0.2.8", "192.0.2.9"].map((value) => ({
      agent: "fence_apc_snmp",
      level: 1,
      params: [{ key: "ip", value }],
      timeout_s: 90,
    })),
  );
  assert.equal(
    fenceCommand("hostB", two),
    "clusterctl fence set hostB fence_apc_snmp ip=... , fence_apc_snmp ip=... --timeout 90",
  );
  assert.throws(() => devicesOf({ ...two, timeout: "0" }), /from 1 to 3600/);
});

test("fence command preview hides secrets", () => {
  assert.equal(
    fenceCommand("hostB", draft),
    "clusterctl fence set hostB fence_apc_snmp ip=... Community=... password_script=... password=...",
  );
});

test("fence parameter without a key is rejected and not echoed", () => {
  const split = { agent: "fence_ipmilan", params: "passwd=two words" };
  assert.throws(() => devicesOf(split), /Parameter 2 has no key/);
  assert.doesNotMatch(fenceCommand("hostB", split), /two|words/);
});
