// Package leader runs the services that only the cluster's leader provides, for one term at a time.
//
// The scheduler and most of its subpackages are such services. The full list is in package server.
// For a small example, see package pauses. Every service follows these rules:
//
//   - New takes a Config and starts no goroutines. Lead(ctx, term) loads the service's state and
//     runs until ctx is done. Lead returns after all of its goroutines have stopped.
//   - The service reads this node's state machine and proposes commands. The state machine rejects
//     a stale command, so it is harmless if an earlier leader proposed the same command.
//   - The service detects changes through the event feed. It does not call other services.
//   - If the service cannot process a row, it logs the problem and skips the row. A failed read is
//     different from a missing or invalid row: the service decides nothing, and retries.
//   - An error from Lead stops all services, but not the node. Lead may then be called again, even
//     for the same term.
//
// leader.go contains [Run], [Watch] and the retrying wrappers for [ProposeFunc].
package leader
