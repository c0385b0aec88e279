import assert from "node:assert/strict";
import { test } from "node:test";
import { confirmations, Declined, finished, post } from "../src/api/api";

/** Replaces the server, and returns the bodies that it gets. */
function serve(respond: (body: { force?: boolean }) => [number, object]): object[] {
  const bodies: object[] = [];
  globalThis.fetch = async (_, request) => {
    const body = JSON.parse(String(request?.body ?? "{}"));
    const [status, reply] = respond(body);
    bodies.push(body);
    return new Response(JSON.stringify(reply), { status });
  };
  return bodies;
}

const needsForce = () =>
  serve(({ force }) => (force ? [200, { text: "done" }] : [409, { detail: "db would lose all", exit_status: 107 }]));

const waiting = (n: number) =>
  new Promise<void>((resolve) => confirmations.subscribe((list) => list.length === n && resolve()));

test("request is repeated with force only after the user has confirmed the cluster's message", async () => {
  const bodies = needsForce();
  const reply = post("volumes/vms/db/promote", { host: "hostB" });
  await waiting(1);
  assert.equal(confirmations.value[0]!.message, "db would lose all");
  assert.deepEqual(bodies, [{ host: "hostB" }]);
  confirmations.value[0]!.reply(true);
  assert.deepEqual(await reply, { text: "done" });
  assert.deepEqual(bodies, [{ host: "hostB" }, { host: "hostB", force: true }]);
  assert.equal(confirmations.value.length, 0);
});

test("each of several requests needs its own confirmation", async () => {
  const bodies = needsForce();
  const declined = post("domains/a", { n: 1 }, "DELETE");
  await waiting(1);
  const confirmed = post("domains/b", { n: 2 }, "DELETE");
  await waiting(2);
  confirmations.value[0]!.reply(false);
  await assert.rejects(declined, Declined);
  confirmations.value[0]!.reply(true);
  await confirmed;
  assert.deepEqual(bodies, [{ n: 1 }, { n: 2 }, { n: 2, force: true }]);
});

test("other refusals are not offered for confirmation", async () => {
  const bodies = serve(() => [409, { detail: "db runs", exit_status: 104 }]);
  await assert.rejects(post("domains/db", {}, "DELETE"), { message: "db runs" });
  assert.equal(bodies.length, 1);
});

test("task that fails after the server's wait is not reported as done", async () => {
  serve(() => [200, { state: "failed", reason: "the replicas differ" }]);
  await assert.rejects(finished(Promise.resolve({ task: 7 })), { message: "the replicas differ" });
});
