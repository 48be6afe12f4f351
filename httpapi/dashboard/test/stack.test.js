// Checks the folding of stack traces, using shortened traces from each SDK. This test needs no browser or cluster.

import assert from "node:assert/strict";
import { test } from "node:test";
import { foldStack } from "../web/lib/stack-frames.js";

/**
 * Checks that exactly the lines that start with "-" are folded. The first character of each line is
 * not part of the trace.
 * @param {string} marked
 */
function expectFolds(marked) {
  const lines = marked.split("\n").slice(1);
  const parts = foldStack(lines.map((line) => line.slice(1)).join("\n"));
  const actual = parts.flatMap((part) => part.text.split("\n").map((line) => (part.foldedFrames ? "-" : " ") + line));
  assert.deepEqual(actual, lines);
}

test("Python", () => {
  for (const sdk of [
    "/app/.venv/lib/python3.11/site-packages/orrery",
    "/src/sdk/python/orrery",
    "C:\\Lib\\site-packages\\orrery",
  ])
    expectFolds(`
 Traceback (most recent call last):
-  File "${sdk}/_agent/steps/operations.py", line 276, in _execute
-    value = await function()
-            ^^^^^^^^^^^^^^^^
-  File "${sdk}/job.py", line 240, in _call_function
-    value = function()
   File "/home/ann/orrery/shop.py", line 3, in ship
     raise ValueError("no such address")
 ValueError: no such address`);
});

test("a Python exception group", () =>
  expectFolds(`
   + Exception Group Traceback (most recent call last):
-  |   File "/usr/lib/python3/dist-packages/orrery/_agent/worker/invocation.py", line 144, in run_async
-  |     value = await self._call_async_handler()
   |   File "/app/shop.py", line 13, in ship
   |     async with asyncio.TaskGroup() as group:
   |   File "/usr/lib/python3.11/asyncio/taskgroups.py", line 145, in __aexit__
   |     raise me from None
   | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)`));

test("Node.js", () => {
  for (const sdk of ["/app/node_modules/@orrery-io/sdk", "/src/sdk/node"])
    expectFolds(`
 Error: no such address
     at JSON.parse (<anonymous>)
     at ship (file:///home/ann/orrery/shop.mjs:3:73)
-    at RunningJob.callOrreryHandler (${sdk}/dist/agent/host/job.js:42:67)
-    at ${sdk}/dist/agent/host/execution.js:49:28
-    at new Promise (<anonymous>)
-    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)
 Caused by: Error: timeout`);
});

test("Go", () => {
  for (const sdk of ["/go/pkg/mod/github.com/orrery-io/orrery/sdk/go@v0.1.0", "/src/checkout/sdk/go"])
    expectFolds(`
 goroutine 20 [running]:
-runtime/debug.Stack()
-\t/usr/local/go/src/runtime/debug/stack.go:26 +0x5e
-github.com/orrery-io/orrery/sdk/go/agent.newPanicError({0x9d9dd8, 0x1af791a50378})
-\t${sdk}/agent/isolate.go:24 +0x45
-panic({0x9d9dd8?, 0x1af791a50378?})
-\t/usr/local/go/src/runtime/panic.go:860 +0x13a
 main.printLabel({0x9d9dd8?, 0x1af791a50378?}, 0x1af791a0a0e0)
 \t/home/ann/orrery/shop.go:62 +0xb5
-created by github.com/orrery-io/orrery/sdk/go/agent.(*executor).start in goroutine 1
-\t${sdk}/agent/executor.go:244 +0x1c`);
});

test(".NET", () => {
  for (const cr of ["", "\r"])
    expectFolds(`
 System.InvalidOperationException: no such address${cr}
    at BuildReport.HandleAsync(Report r, JobContext job, CancellationToken t) in /app/Program.cs:line 6${cr}
-   at Orrery.HandlerRunner.<>c__DisplayClass8_0.<<Run>g__InScope|0>d.MoveNext() in /orrery/Handlers/HandlerRunner.cs:line 72${cr}
---- End of stack trace from previous location ---${cr}
-   at Orrery.HandlerRunner.Run(Attempt attempt) in /orrery/Handlers/HandlerRunner.cs:line 46`);
});
