// Package recovery turns the data directory of one stopped node into a new cluster. It implements
// `orrery cluster recover`, for a cluster that has permanently lost its majority.
//
// Open inspects the directory and selects the most recent usable database and log, which may be
// quarantined ones. Recovery.Run moves them into place and rewrites the membership with
// cluster.Recover. All of it is in recovery.go. The tests are in package server, because they start
// the recovered node.
package recovery
