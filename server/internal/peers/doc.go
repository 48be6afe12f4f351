// Package peers connects a node to the other nodes of its cluster. It assembles the cluster port and
// the protocols that share it (Raft, RPC links, gossip and bootstrap), which are implemented under
// cluster/. A standalone node has no Network.
//
// The main files are:
//
//	network.go     validating the cluster flags, opening the port, resolving node addresses
//	members.go     keeping links to all members and saving their addresses
//	splitbrain.go  detecting a wiped, cloned or outdated data directory that would form a second cluster
//	drain.go       the RPC that drains another node
package peers
