// Checks that numbers keep their text. This test needs no browser or cluster.

import assert from "node:assert/strict";
import { test } from "node:test";
import { parseJson } from "../web/lib/json.js";

test("numbers keep their text", () => {
  for (const text of ["1.0", "1.50", "-0.0", "1E3", "1e400", "0.0000001", "9007199254740993", "123456789.123456789"])
    assert.equal(JSON.stringify(parseJson(`[${text}]`)), `[${text}]`);
});

test("the API's floats remain plain numbers", () => {
  assert.deepEqual(parseJson("[0.30000000000000004,1e-7,1e+21,-0]"), [0.1 + 0.2, 1e-7, 1e21, -0]);
});
