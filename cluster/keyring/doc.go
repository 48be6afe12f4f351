// Package keyring derives all encryption between nodes from the cluster key, a shared secret.
//
// A key is 32 random bytes, written as one line of base64. HKDF derives from it the key for gossip
// packets and the private key of a certificate authority (CA) that is the same on every node. Each
// node issues itself a certificate with its ID, and nodes authenticate each other with mutual TLS
// 1.3. There are no certificates to distribute or renew. They never expire and no clock is
// consulted, so a node with a wrong clock can still connect.
//
// # Rotation
//
// A key file can hold several keys, one per line. The first is used and all are accepted. To rotate
// the key while nodes run, apply each step to every node's file before the next:
//
//	add    old, new   the new key is accepted
//	use    new, old   the new key is used
//	drop   new        connections made with the old key are closed
//
// # Files
//
// key.go derives keys, ring.go holds the current ones, file.go loads and watches the key file, and
// tls.go builds TLS configurations that follow the ring.
package keyring
