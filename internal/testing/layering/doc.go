// Package layering contains only tests that read the repository. They check that:
//   - imports follow the rules in ARCHITECTURE.md
//   - log entries are applied deterministically
//   - the SDK has few dependencies
//   - links and paths in the documentation resolve
//   - docs/internals/dependencies.md explains every dependency
package layering
