// Package bootstrap chooses the initial voters and the ID of a new cluster. Nodes started with
// --bootstrap-expect n agree on one list of n voters, even if the network is partitioned.
//
// # Protocol
//
// Each new node uses gossip to look for an existing cluster and for other new nodes that expect the
// same number. If it finds a cluster, it joins and never bootstraps. When n new nodes see each
// other, the node with the lowest ID proposes the n lowest IDs:
//
//	proposer                                  each other node
//	ready? (list) ──────────────────────────▶ sees the same list and has no promise
//	stores its proposal
//	promise (number, list, cluster ID) ─────▶ stores the promise
//	has all n promises: stores "committed",
//	then writes the first log entry
//	                    ◀──────────────────── status? (number), until it is decided
//
// All n nodes must promise on the first attempt. Otherwise the proposer durably aborts the
// proposal.
//
// # Safety
//
// A node holds at most one promise and stores it before it replies. It releases the promise only
// when the proposer reports that this proposal was aborted, or sends a later proposal, which it
// does only after an abort. A proposer stores commits and aborts in one file. They are permanent
// and mutually exclusive, it commits at most one proposal, and it never reuses a number.
//
// Suppose that proposals (p, k) and (q, j) were both committed and share a node x, which promised
// (p, k) first. If p = q, then p committed twice, which is impossible. Otherwise x was released
// from (p, k), so p aborted that proposal and cannot have committed it.
//
// With fewer than 2n new nodes, at most one cluster therefore forms. With 2n or more, two groups
// that never see each other can each form one.
//
// # Crashes
//
// A node that crashes before it promises delays the others by one attempt. A proposer that crashes
// before it commits aborts its proposal when it restarts. One that crashes afterward gets the same
// result from [Bootstrapper.Run] again. If a proposer never returns, the nodes that promised wait
// and log the reason, because they cannot know whether the cluster exists.
//
// # Files
//
//   - bootstrapper.go: the protocol loop.
//   - handlers.go: replies to other nodes.
//   - durable_state.go, file_store.go: proposals and promises, and their file.
//   - peer_view.go: the candidate list, derived from gossip.
package bootstrap
