// Package transport carries Raft's messages over the cluster port. It wraps raft.NetworkTransport.
// It identifies nodes by ID, so that their addresses can change. It also works around these
// pitfalls of hashicorp/raft:
//
//   - Raft receives a snapshot in its main loop, without a timeout. A frozen sender would therefore
//     keep the receiver from voting. This package gives each snapshot its own connection. The
//     transfer may take any amount of time, but fails if it stalls. The receiver allows
//     a stall of 5 seconds. Raft's size-based limit, TimeoutScale, is not used.
//   - Raft stops reading a pipeline's responses after the first failure. The sending goroutine then
//     blocks, which also blocks the shutdown of a deposed leader. To prevent this, the pipeline
//     closes itself after a failure. In addition, [Transport.AbortOutboundAndSnapshots] cancels
//     outbound requests at shutdown.
//   - A pooled connection may be dead because the peer has restarted. If a vote request fails on
//     such a connection, the request is retried.
//   - Raft's backoff can leave a node without entries for ten seconds after the node comes back.
//     This package therefore resends the entries as soon as a heartbeat reaches the node.
//
// # Files
//
//   - transport.go implements raft.Transport.
//   - split.go divides large requests, so that each part arrives within the timeout.
//   - pipeline.go does the same for pipelined requests, which limits their memory.
//   - stream_layer.go implements the connections and their timeouts.
package transport
