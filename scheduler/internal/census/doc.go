// Package census decides which options the cluster stores for each task and queue: those that most of the
// agents serving them declare. A tie, or having no agents, changes nothing. A handler without options counts
// as an empty declaration, and an invalid declaration does not count.
//
//   - fleet.go: the agents, grouped by what they declare
//   - census.go: the count, and the changes and problems that it finds
//   - capacity.go: the limit on the memory of the stored declarations
//
// See docs/decisions/0072-task-options.md.
package census
