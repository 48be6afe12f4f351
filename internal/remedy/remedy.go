package remedy

import (
	"strconv"
	"strings"
)

// RejoinAdvice explains how to replace a node's data with a copy from its cluster.
const RejoinAdvice = "if the other nodes are healthy and have a leader, move this node's data directory aside and start it again with --join"

// RestoreAdvice explains how to restore a backup, which is the last resort when no node has a
// usable database.
const RestoreAdvice = "move the data directory of every node aside, start the nodes again and run `orrery restore` with the latest backup " +
	"(automatic backups are in backups/ in the old directories); " +
	"if this incident left rescue files (" + rescueFileLocation + "), restore a rescue file instead: choose the one with the highest term, then the highest index"

const rescueFileLocation = "orrery-rescue-* next to a data directory or in the temporary directory"

// CompareCopiesAdvice explains how to determine which node has the most recent data. Append it to
// any advice that tells the operator to recover that node.
//
// The Raft term is compared before the log index, because a former leader can have a high index
// from entries that were never committed.
const CompareCopiesAdvice = "the most recent copy has the highest term, then the highest index; " +
	"if that copy is a rescue file from this incident (" + rescueFileLocation + "), start a new cluster and run `orrery restore` with that file instead"

// AwaitingDatabaseAdvice is the advice for a node that has lost its database and is waiting for a
// copy from the leader.
const AwaitingDatabaseAdvice = "start the other nodes; if a majority of the nodes have lost their databases and no leader is elected, keep the data directories: " +
	"stop all nodes and run `orrery cluster recover` on the node with the most recent data (compare the nodes with --dry-run); " +
	"a node that still has its database may be behind; " + CompareCopiesAdvice

// LostDatabaseAdvice is the advice for a node whose database is unusable.
const LostDatabaseAdvice = RejoinAdvice + "; if no node has an intact database, " + RestoreAdvice

// RecoverCommand returns the recovery command for a data directory, in backquotes.
func RecoverCommand(dataDir string) string {
	if strings.ContainsAny(dataDir, " \t'\"&;()") {
		dataDir = strconv.Quote(dataDir)
	}
	return "`orrery cluster recover --data " + dataDir + "`"
}

// RecoverStandaloneAdvice is the advice for a single node that cannot start although its database is intact.
func RecoverStandaloneAdvice(dataDir string) string {
	return "run " + RecoverCommand(dataDir) + " to continue from the database; it reports what may be missing and deletes nothing"
}

// RejoinOrRecoverAdvice is the advice for a node that cannot start although its database is intact.
// Use it if the node may belong to a cluster.
func RejoinOrRecoverAdvice(dataDir string) string {
	return RejoinAdvice + "; otherwise keep the directory, which may be the last copy: stop all nodes and run " + RecoverCommand(dataDir) +
		" on the node with the most recent data (compare the nodes with --dry-run); " + CompareCopiesAdvice
}
