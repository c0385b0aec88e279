import assert from "node:assert/strict";
import { test } from "node:test";
import { lineRange, locate, withRevision } from "../src/pages/cluster/filetext";

test("an error of the cluster's file names its line", () => {
  assert.deepEqual(locate("cluster.yaml:12:3: no key 'x'"), { line: 12, text: "Line 12: no key 'x'" });
  assert.deepEqual(locate("no quorum"), { line: 0, text: "no quorum" });
});

test("a line beyond the end selects the last one", () => {
  assert.deepEqual(lineRange("a\nbc\nd", 2), [2, 4]);
  assert.deepEqual(lineRange("a\nbc\nd", 9), [5, 6]);
});

test("only the revision in the named line is replaced", () => {
  assert.equal(withRevision("# revision 1\nrevision: 7\n", 2, 12), "# revision 1\nrevision: 12\n");
  assert.equal(withRevision("# revision 1", 0, 12), "# revision 1");
});
