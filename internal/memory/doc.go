// Package memory divides a process's memory limit among its users.
//
// Everything that can grow with user input has a share of the [Budget] and a policy for when that
// share is full:
//
//   - Caches and queues have a fixed limit, computed by [Budget.ClampedShare].
//   - Requests, agents and streams acquire bytes from a [Pool] and release them when they finish. A
//     full pool rejects the caller or makes it wait. An [Account] limits one tenant's part of a pool.
//
// The shares add up to about half of the budget. The rest is for short-lived copies, the garbage
// collector and SQLite. Because the shares are estimates, [Budget.WatchHeap] also monitors the live
// heap. Near the limit, [Budget.NearLimit] returns true, and the node rejects new work while existing
// work drains.
//
// available.go reads the limit of the machine or cgroup. cache.go has a cache with a limit in
// bytes.
package memory
