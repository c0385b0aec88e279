import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { kinds, poolOf } from "../src/pages/storage/poolkinds";

test("pool form sends the same target as clusterctl", () => {
  const table = readFileSync("../../lib/cluster/pool_kind.c", "utf8");
  for (const { type, example } of kinds) {
    const row = new RegExp(`\\{TYPE\\(${type.toUpperCase()}\\), "([^"]+)", "([^"]+)"`).exec(table);
    assert.ok(row, `pool_kind.c has no row for ${type}`);
    const [, written, stored] = row;
    const { pool, typed } = poolOf({ name: "vms", type, [type]: example });
    assert.ok(typed.startsWith(written), typed);
    assert.equal(pool.target, stored + typed.slice(written.length));
  }
});

test("pool form takes an export as mount does", () => {
  assert.equal(poolOf({ name: "vms", type: "nfs", nfs: "nas:/export/vm" }).pool.target, "nfs://nas/export/vm");
});
