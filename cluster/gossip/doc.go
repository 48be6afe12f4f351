// Package gossip discovers nodes and spreads their addresses, cluster IDs and liveness. It runs the
// SWIM protocol of hashicorp/memberlist over the cluster port.
//
// Gossip is only a hint. The Raft log decides membership, votes and leadership. Gossip therefore
// never removes a voter, and a cluster keeps working while gossip fails. Nodes of another cluster
// are rejected.
//
// # Incarnations
//
// Each time a node's process starts, it joins memberlist under a new name, which combines the node
// ID and the start time (peers.go). Each such process is an incarnation of the node. Because the
// name is new, a node that restarts at another address is accepted immediately. With a fixed name,
// memberlist would report a conflict, unless its DeadNodeReclaimTime option were set and that time
// had passed.
//
// Callers see the latest live incarnation of each node ID. If two incarnations stay alive together,
// a data directory was cloned. See Peer.AliveAtOtherAddress.
//
// # Joining
//
// A node repeatedly tries every address that has no live peer (join.go). The addresses come from
// Config.SeedAddresses and peers seen earlier. Host names are resolved on
// each attempt. Retries slow down but never stop, so nodes find each other again after a network
// partition of any duration.
//
// # Encryption
//
// Streams use the mutual TLS of the cluster port. The transport (transport.go) encrypts packets
// with AES-256-GCM (encrypt.go). The transport encrypts with the first key, but tries every key
// when it decrypts. Keys can therefore be rotated without stopping the nodes. Packets that fail to
// decrypt are counted and dropped.
//
// This package does not use memberlist's SecretKey and keyring, for three reasons:
//   - Streams would be encrypted twice.
//   - Removing a key from the keyring races with the goroutines that read the keyring.
//   - memberlist only logs rejected packets and does not count them.
//
// # Metadata
//
// memberlist panics if a node's metadata exceeds 512 bytes, so meta.go checks the size first.
//
// memberlist holds its locks while it calls the callbacks in delegate.go. These callbacks must not
// block or call back into memberlist.
package gossip
