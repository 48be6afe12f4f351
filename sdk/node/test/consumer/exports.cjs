// Checks that import and require return the same objects, so that instanceof works across them.

const assert = require("node:assert/strict");

for (const name of ["@orrery-io/sdk", "@orrery-io/sdk/testing"]) {
	// TypeScript adds __esModule, and Node.js adds "module.exports".
	import(name).then(({ __esModule, "module.exports": _, ...imported }) =>
		assert.deepEqual(imported, { ...require(name) }),
	);
}
