// Package datadir manages a node's data directory: its lock, its layout and the node's identity.
//
// The main files are:
//
//	datadir.go   opening and locking the directory, and the names of its entries
//	identity.go  node.json: the node ID, the cluster ID and the known peers
//	owner.go     refusing a recovery that would leave files owned by root
//	rebuild.go   opening an empty directory to rebuild it from a backup
//	dataloss.go  rescuing the database after a file disappears from a running node
//	mounts.go    refusing to create a new node on a volume that is not mounted
package datadir
