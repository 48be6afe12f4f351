// Package keyring derives the keys for all encryption between nodes from the cluster key, which is
// a shared secret.
//
// A cluster key is 32 random bytes, written as one line of base64. HKDF derives two secrets from
// the cluster key. One encrypts gossip packets. The second is the private key of a certificate
// authority (CA), which is therefore the same on every node. Each node uses the CA to issue itself
// a certificate that contains its node ID. Nodes authenticate each other with mutual TLS 1.3.
//
// There are no certificates to distribute or renew. The certificates never expire, and verification
// ignores the clock. A node with a wrong clock can therefore still connect.
//
// # Rotation
//
// A key file can hold several keys, one per line. A node uses the first key for its own certificate
// and packets, and accepts any of the keys from other nodes. To rotate the key without stopping the
// nodes, edit the key file in three steps. Complete each step on every node before you start the
// next step:
//
//	add    old, new   the new key is accepted
//	use    new, old   the new key is used
//	drop   new        connections made with the old key are closed
//
// # Files
//
//   - key.go derives keys.
//   - ring.go holds the current keys.
//   - file.go loads the key file.
//   - tls.go builds TLS configurations that always use the current keys.
//   - https.go derives a separate CA, which issues the certificates of the HTTP API.
package keyring
