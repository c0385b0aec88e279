import assert from "node:assert/strict";
import { test } from "node:test";
import type { Network, Spec } from "../src/api/types";
import { sshLogin } from "../src/pages/domains/sshlogin";

const networks = [{ name: "lan", kind: "nat:10.5.0.0/24", gateway: "hostA" }] as Network[];
const lineOf = (cloud_init: object, nic: object) => sshLogin({ cloud_init, nics: [nic] } as Spec, networks).line;

test("the login to a domain behind NAT leads through the gateway", () => {
  assert.equal(lineOf({}, { bridge: "lan", ip: "10.5.0.7" }), "ssh -J root@hostA USER@10.5.0.7");
});

test("the login on a bridge uses the user and address of cloud-init", () => {
  assert.equal(lineOf({ user: "anna", address: "192.0.2.7/24" }, { bridge: "br0" }), "ssh anna@192.0.2.7");
});

test("the name of the user adds no option or command to the login", () => {
  assert.equal(lineOf({ user: "-v; x" }, {}), "ssh -- '-v; x@ADDRESS'");
});
