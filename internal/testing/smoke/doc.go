// Package smoke tests the parts of the CLI and the agent that depend on the operating system. Run it with
// scripts/integration/platforms/smoke.sh or scripts/integration/platforms/platforms.sh, which set these variables:
//
//   - ORRERY_SMOKE_BINARY is the binary to test.
//   - ORRERY_ADDR is a node. Without one, as on a Windows machine, the tests that need it are skipped.
//   - ORRERY_SMOKE_SERVICE permits the creation of a temporary Windows service.
package smoke
