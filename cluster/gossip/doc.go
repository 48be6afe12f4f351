// Package gossip discovers nodes and spreads their addresses, cluster IDs and liveness. It runs the
// SWIM protocol of hashicorp/memberlist over the cluster port.
//
// Gossip is only a hint. Membership, votes and leadership are decided by the Raft log, so gossip
// never removes a voter, and a cluster keeps working while gossip fails. Nodes of another cluster
// are never admitted.
//
// # Incarnations
//
// Each start of a process is a separate memberlist node, named after the node ID and the start time
// (peers.go). A node that restarts at another address is therefore accepted immediately. With a
// fixed name, memberlist would report a conflict unless DeadNodeReclaimTime were set and had
// passed. Callers see the latest live incarnation of each ID. Two incarnations that both stay alive
// mean that a data directory was cloned; see Config.OnDuplicateID.
//
// # Joining
//
// A node repeatedly tries every address that has no live peer (join.go). The addresses come from
// Config.SeedAddresses, Config.KnownAddresses and peers seen earlier, and host names are resolved on each
// attempt. Retries slow down but never stop, so partitions of any duration heal.
//
// # Encryption
//
// Streams use the mutual TLS of the cluster port. The transport (transport.go) encrypts packets
// with AES-256-GCM (encrypt.go). It encrypts with the first key and accepts any, so keys can be
// rotated while nodes run. Packets that fail to decrypt are counted and dropped.
//
// memberlist's SecretKey and keyring are not used: they would encrypt streams twice, removing a key
// races with readers, and rejected packets are only logged.
//
// # Metadata
//
// memberlist panics if a node's metadata exceeds 512 bytes, so meta.go checks the size first.
// memberlist calls delegate.go with its locks held; that code must not block or call memberlist.
package gossip

//go:generate go tool -modfile=../../tools.mod msgp -unexported=true -tests=false -io=false -file=meta.go -o=meta_gen.go
