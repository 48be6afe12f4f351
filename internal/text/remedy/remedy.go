package remedy

import (
	"strconv"
	"strings"
)

// RejoinAdvice explains how to replace a node's data with a copy from its cluster.
const RejoinAdvice = "if the other nodes are healthy and have a leader, move this node's data directory aside and start it again with --join"

// RebuildSteps explains how to rebuild a cluster from a backup or rescue file. A message that
// includes it must first say which file to use.
//
// Never advise starting an empty cluster and restoring into it. Until the restore, that cluster
// would issue IDs that clients already hold for other jobs.
const RebuildSteps = "stop all nodes, move their data directories aside, run `orrery cluster recover --data DIR --from-backup FILE` for one node, " +
	"and start that node before the others"

// RestoreAdvice explains how to rebuild a cluster from a backup, which is the last resort when no
// node has a usable database.
const RestoreAdvice = "rebuild the cluster from the latest backup (automatic backups are in backups/ in the data directories): " + RebuildSteps + "; " +
	"if this incident left rescue files (" + rescueFileLocation + "), use a rescue file instead: choose the one with the highest term, then the highest index, unless the backup is more recent"

const rescueFileLocation = "orrery-rescue-* next to a data directory or in the temporary directory"

// CompareCopiesAdvice explains how to determine which node has the most recent data. Append it to
// any advice that tells the operator to recover that node.
//
// The Raft term is compared before the log index, because a former leader can have a high index
// from entries that were never committed.
const CompareCopiesAdvice = "the most recent copy has the highest term, then the highest index; " +
	"if that copy is a rescue file from this incident (" + rescueFileLocation + "), rebuild the cluster from that file instead: " + RebuildSteps

// AwaitingDatabaseAdvice is the advice for a node that has lost its database and is waiting for a
// copy from the leader.
const AwaitingDatabaseAdvice = "start the other nodes; if a majority of the nodes have lost their databases and no leader is elected, keep the data directories: " +
	"stop all nodes and run `orrery cluster recover` on the node with the most recent data (compare the nodes with --dry-run); " +
	"a node that still has its database may be behind; " + CompareCopiesAdvice

// LostDatabaseAdvice is the advice for a node whose database is unusable.
const LostDatabaseAdvice = RejoinAdvice + "; if no node has an intact database, " + RestoreAdvice

// RecoverCommand returns the recovery command for a data directory, in backquotes.
func RecoverCommand(dataDir string) string {
	return "`orrery cluster recover --data " + quotePath(dataDir) + "`"
}

// FatalEntryAdvice is the advice for a node that cannot apply the log entry at index.
func FatalEntryAdvice(dataDir string, index uint64) string {
	// If only this node is damaged, another node can apply the entry and keep the later changes.
	// A node that never received the entry did not stop either, but it may lack earlier changes.
	entry := strconv.FormatUint(index, 10)
	return "if this entry keeps the cluster down after a restart, keep the data directories and stop all nodes; " +
		"first recover a node that did not stop on the entry and has data up to index " + entry + " or later (compare the nodes with `orrery cluster recover --dry-run`); " +
		"only if there is none, run `orrery cluster recover --data " + quotePath(dataDir) + " --stop-before " + entry + "` on this one, which lists the changes that it would drop and asks for confirmation"
}

// RebuildCommand returns the command that rebuilds a data directory from a backup, in backquotes.
func RebuildCommand(dataDir, backup string) string {
	return "`orrery cluster recover --data " + quotePath(dataDir) + " --from-backup " + quotePath(backup) + "`"
}

// CreateDataDirCommand returns the command that creates a data directory for a user, in backquotes.
func CreateDataDirCommand(dataDir, user string) string {
	return "`sudo install -d -m 700 -o " + user + " " + quotePath(dataDir) + "`"
}

func quotePath(path string) string {
	if strings.ContainsAny(path, " \t'\"&;()") {
		return strconv.Quote(path)
	}
	return path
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
