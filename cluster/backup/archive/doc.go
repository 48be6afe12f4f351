// Package archive defines the layout of a continuous backup in an object store, and restores it.
//
//	TIMELINE/base/FIRST_LAST_START_END_CLUSTER_DIGEST_SIZE  a compressed backup file
//	TIMELINE/log/FIRST_LAST_START_END_CLUSTER_DIGEST_SIZE   a segment: the commands among consecutive committed log entries
//	TIMELINE/head/NUMBER                                    the timeline's origin, and a position that it has reached
//
// A timeline is the history of one cluster, and is named by its ID. A rebuild or a recovery changes
// the ID, and so starts a new timeline. No timeline needs another's objects.
//
// Bases and segments may be encrypted. Their names and the heads never are, so listing, resuming and
// expiry need no private key. Each base and segment has a checksum, and its content determines its name.
//
// Apply is deterministic, so a base and the segments that follow it reproduce the cluster's state at
// any later index. Segments may overlap each other and a base. A restore raises the log index, so it
// leaves a gap in the log, after which replay needs a new base.
package archive
