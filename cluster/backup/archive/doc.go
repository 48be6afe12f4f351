// Package archive defines the layout of a continuous backup in an object store, and restores it.
//
//	base/FIRST_LAST_START_END_CLUSTER  a compressed backup file
//	log/FIRST_LAST_START_END_CLUSTER   a segment: the commands among consecutive committed log entries
//	head                               the position of the newest object
//	fork_CLUSTER                       marks a rebuilt cluster whose original kept running
//
// Bases and segments may be encrypted. Their names and the head never are, so listing, resuming and
// expiry need no private key. Each base and segment has a checksum, and its content determines its name.
//
// Apply is deterministic, so a base and the segments that follow it reproduce the cluster's state at
// any later index. Segments may overlap each other and a base. A restore or a rebuild raises the log
// index, so it leaves a gap in the log, after which replay needs a new base.
package archive
