import assert from "node:assert/strict";
import { test } from "node:test";
import { devicesOf, fenceCommand } from "../src/pages/hosts/fencedevices";

const wish = { agent: "fence_apc_snmp", params: " ip=192.0.2.9  Community=a=b password_script=/x", password: "p w" };

test("the password is a parameter, and the watchdog is the second level", () => {
  assert.deepEqual(devicesOf({ ...wish, watchdog: "on" }), [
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

test("the command shows no secret", () => {
  assert.equal(
    fenceCommand("hostB", wish),
    "clusterctl fence set hostB fence_apc_snmp ip=... Community=... password_script=... password=...",
  );
});

test("a word without a key is refused, and not shown: it can be the rest of a secret", () => {
  const split = { agent: "fence_ipmilan", params: "passwd=two words" };
  assert.throws(() => devicesOf(split), /Parameter 2 has no key/);
  assert.doesNotMatch(fenceCommand("hostB", split), /two|words/);
});
