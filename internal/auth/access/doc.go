// Package access defines roles and decides what an identity may do. It does no I/O and denies by
// default.
//
// An identity holds role bindings (model.RoleBinding). A binding grants the permissions of one role
// in one namespace, and may be narrowed to queues, job types and workflows. A [Principal] is an
// identity together with its current bindings.
//
// The router checks each route's [Permission]. Job admission then checks the final job with
// [Principal.CheckJob], whichever route, schedule or workflow it came from.
//
//   - permission.go: permissions and roles
//   - principal.go: the checks
//   - binding.go: matching and validating role bindings
//   - names.go: identity names and their reserved prefixes
//   - agent.go: the identities of enrolled agents, and who owns an agent ID
package access
