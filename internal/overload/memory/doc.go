// Package memory keeps a node within its memory limit. This comment summarizes the overload model.
// docs/operations/production.md describes it for operators, and ARCHITECTURE.md lists the checks in order.
//
// An overloaded node rejects new work, finishes the work that it has accepted, and recovers by itself.
// A request passes five kinds of limits:
//
//  1. Fixed caps bound one request: its body (httpapi/internal/rest), and its payloads and number of
//     items (api/job). They also bound the number of connections (package connlimit), of streams and
//     of lists being built, and the size of each cache and queue. server/memory.go derives those
//     from the [Budget]. A full cache evicts, and a full queue makes its producer wait.
//  2. One [Semaphore], a quarter of the budget, bounds all requests together. Each holds a [Charge] for
//     the bytes that it has in memory: its body as it arrives, and then its response until the client
//     has read it. Calls to agents are charged in the same way. An idle stream or agent holds nothing. A
//     [Priority] keeps new work from filling the semaphore, so accepted work can always finish.
//  3. The heap watermark covers whatever the first two miss. [Budget.WatchHeap] measures the live heap.
//     While [Budget.NearLimit] is true, the node rejects submissions and new streams, and a leader
//     rejects commands that create work (cluster/admission.go).
//  4. Two disk levels do the same for storage (package disk). At Low, the cluster rejects new work. At
//     Full, it also stops dispatching jobs and storing large results.
//  5. Quotas, which an administrator sets, bound one namespace (fsm/internal/apply/store/quota.go). The other limits
//     do not distinguish namespaces.
//
// The leader also rejects new work while a follower lags or proposals wait too long (cluster/throttle.go).
// Rows that always stay in memory, such as queues, cannot be evicted, so it rejects additions to them
// at their cap (fsm/resident.go).
//
// Three of the leader's queues serve their users in turn, so that slow work does not delay the rest.
// They only order work and never reject it: alert deliveries by namespace (scheduler/alerts/send_order.go),
// call and notify steps by root run (scheduler/runs/action_queue.go), and event matching by workflow
// (scheduler/runs/event_matcher.go).
//
// Raft, heartbeats and job results never use the semaphore, so they never wait for a client.
//
// available.go reads the limit of the machine or cgroup. cache.go has a cache with a limit in bytes.
package memory
