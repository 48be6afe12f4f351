//go:build long

package featuretest

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/recovery"
)

const stateDatabasePath = "db/gen-1/state.db"

// TestSuggestionsForStorage tests the advice given for file system errors, for data from other
// programs or versions, for damage found at run time, and for wrong arguments to the recover and
// restore commands.
func TestSuggestionsForStorage(t *testing.T) {
	t.Parallel()
	const owner, forUser = `change the owner of the directory and its contents to the user that runs Orrery`, `readable (and writable )?for the user that runs this node`
	goodBackup := func(pattern string) suggestion {
		return suggestion{pattern, func(in *incident, _ []string) {
			in.checkJobs() // the rejected restore changed nothing
			in.must(in.restoreBackupFile(filepath.Join(in.nodes[0].dataDir, incidentBackupPath)))
		}}
	}
	recoverRight := func(pattern string) suggestion {
		return suggestion{pattern, func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.recoverNode(in.nodes[0])
		}}
	}
	runSuggestionCases(t, []suggestionCase{
		{"no permission for the directory", 1, provokeRootOwnedFile("."), "no permission", suggestUndoAndRestart(owner)},
		{"no permission for the directory of a new node", 3, func(in *incident) string {
			in.nodes[0].dataDir = filepath.Join(in.t.TempDir(), "data")
			in.must(os.Mkdir(in.nodes[0].dataDir, 0o700))
			return damageFirstNode(makeRootOwned("."))(in)
		}, "no permission", suggestion{`for a new node, you can instead choose another directory with --data DIR`, func(in *incident, _ []string) {
			n := in.nodes[0]
			n.dataDir += "-other"
			in.runCommand("install", "-d", "-o", "65534", "-m", "700", n.dataDir)
			key := filepath.Join(filepath.Dir(n.dataDir), "key")
			in.runCommand("install", "-o", "65534", "-m", "600", n.testCluster.keyFile, key)
			in.overrides = append(in.overrides, withKeyFile(key))
			in.start(n)
			in.awaitVoters(n)
			// The final check restarts all nodes as root, like the other two.
			in.stop(n)
			in.runCommand("chown", "-R", "0", n.dataDir)
			in.overrides = nil
			in.start(n)
		}}},
		{"no permission for node.json", 1, provokeRootOwnedFile("node.json"), "no permission", suggestUndoAndRestart(owner)},
		{"no permission for db", 1, provokeRootOwnedFile("db"), "permission denied", suggestUndoAndRestart(forUser)},
		{"no permission for CURRENT", 1, provokeRootOwnedFile("db/CURRENT"), "permission denied", suggestUndoAndRestart(forUser)},
		{"no permission for the database", 1, provokeRootOwnedFile(stateDatabasePath), "permission denied", suggestUndoAndRestart(forUser)},
		{"no permission for the log", 1, provokeRootOwnedFile("raft/raft.db"), "permission denied", suggestUndoAndRestart(`make sure that the data directory and all its files are owned by the user that runs Orrery`)},
		{"no permission for the journal", 1, provokeRootOwnedFile("raft/journal-0"), "permission denied", suggestUndoAndRestart(`make sure that the data directory and all its files are owned by the user that runs Orrery`)},
		{"no permission for the write-ahead log", 1, provokeAfterKill(provokeRootOwnedFile(stateDatabasePath + "-wal")), "permission denied", suggestUndoAndRestart(forUser)},
		{"database not writable", 1, func(in *incident) string {
			provokeRootOwnedFile(stateDatabasePath)(in)
			in.runCommand("chmod", "644", filepath.Join(in.nodes[0].dataDir, stateDatabasePath))
			return in.startExpectingError(in.nodes[0])
		}, "permission denied", suggestUndoAndRestart(forUser)},
		{"database locked", 1, damageAllNodes(func(in *incident, dir string) {
			db, err := sql.Open("sqlite", "file:"+filepath.Join(dir, stateDatabasePath)+"?_pragma=locking_mode(exclusive)&_txlock=exclusive")
			in.must(err)
			tx, err := db.BeginTx(in.t.Context(), nil)
			in.must(err)
			in.removeCause = func() { in.must(errors.Join(tx.Rollback(), db.Close())) }
		}), "in use by another program", suggestUndoAndRestart(`stop that program first`)},
		{"file in place of db", 3, damageFirstNode(func(in *incident, dir string) {
			removeFiles("db")(in, dir)
			overwriteWithGarbage("db")(in, dir)
			in.removeCause = func() { in.moveAside(filepath.Join(dir, "db")) }
		}), "cannot create the directory", suggestUndoAndRestart(`move any file with that name elsewhere`)},
		{"journal lost after a crash", 3, provokeAfterKill(damageFirstNode(removeFiles("raft/journal-0"))), "is missing or truncated", suggestRejoin},
		{"privileged port", 1, func(in *incident) string {
			if first, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start"); string(first) != "1024\n" {
				in.t.Skip("low ports need no privileges on this system")
			}
			provokeRootOwnedFile(".")(in)
			in.removeCause()
			return in.startExpectingError(in.nodes[0], withHTTP("127.0.0.1:1"))
		}, "no permission to listen", suggestRestartWith(`choose another port with --http`)},
		{"read-only disk, remounted", 1, provokeReadOnlyDisk, "is read-only", suggestUndoAndRestart(`remount it read-write`)},
		{
			"read-only disk, copied", 1, provokeReadOnlyDisk, "is read-only",
			suggestion{`copy the data directory to a writable file system and pass the copy's path with --data DIR`, func(in *incident, _ []string) {
				in.switchToDataCopy(newDataDir(in.t))
				in.start(in.nodes[0])
			}},
		},
		{"full disk", 1, provokeFullDisk, "is full", suggestUndoAndRestart(`free some space and (re)?start`)},
		{"hung disk", 3, provokeHungDisk, "the disk is not responding", suggestUndoAndRestart(`check the disk`)},
		{"I/O errors at run time", 1, provokeFailedDisk, "input/output error", suggestUndoAndRestart(`check the disk|mount the volume`)},
		{"I/O errors at startup", 1, func(in *incident) string {
			provokeFailedDisk(in)
			return in.startExpectingError(in.nodes[0])
		}, "input/output error", suggestUndoAndRestart(`check the disk`)},
		{"I/O errors in the database only", 1, provokeFailedDatabaseDisk, "I/O error on the disk that holds", suggestUndoAndRestart(`state\.db; check the disk and restart this node`)},
		{"volume not mounted", 1, provokeUnmountedVolume, "is not mounted", suggestUndoAndRestart(`mount it and start the node again`)},
		{
			"volume gone, fstab line removed", 3, provokeUnmountedVolume, "is not mounted",
			suggestion{`remove that line from /etc/fstab to start a new, empty node`, func(in *incident, _ []string) {
				in.start(in.nodes[0]) // this time the node reads the real /etc/fstab, which does not list the volume
				in.awaitVoters(in.nodes[0])
			}},
		},
		{"no free inodes at startup", 1, func(in *incident) string {
			in.exhaustInodes(in.moveToOwnVolume())
			return in.startExpectingError(in.nodes[0])
		}, "state.db for writing", suggestUndoAndRestart("check the open file limit and free inodes \\(`df -i`\\)")},
		{"no free inodes for a backup, inodes added", 1, provokeBackupWithoutInodes, "no free inodes", suggestion{"check `df` and `df -i` for its data directory", func(in *incident, _ []string) {
			in.removeCause()
			in.backUpAndRestore(in.nodes[0])
		}}},
		{"no free inodes for a backup, another node used", 3, provokeBackupWithoutInodes, "no free inodes", suggestion{`take the backup from another node`, func(in *incident, _ []string) {
			in.backUpAndRestore(in.nodes[1])
		}}},
		{"no space for a backup", 1, func(in *incident) string {
			mount := in.moveToOwnVolume()
			in.start(in.nodes[0])
			in.runCommand("fallocate", "-l", "240M", filepath.Join(mount, "filler"))
			in.removeCause = func() { in.must(growMount(in.t.Context(), mount, "1g")) }
			return in.backUpExpectingError(in.nodes[0])
		}, "disk", suggestion{`add (disk )?space`, func(in *incident, _ []string) {
			in.removeCause()
			in.backUpAndRestore(in.nodes[0])
		}}},
		{"log in use", 1, damageAllNodes(func(in *incident, dir string) {
			log, err := logstore.Open(filepath.Join(dir, "raft"))
			in.must(err)
			in.removeCause = func() { in.must(log.Close()) }
		}), "another process uses the log", suggestUndoAndRestart(`stop that process first`)},

		// These cases raise a file's version number, so that the node fails to start. They then put
		// the original number back, to show that the failed start did not change the data.
		{"newer layout", 1, damageAllNodes(damageByReplacingText("node.json", `"layout": 1`, `"layout": 2`)), "layout 2", suggestUndoAndRestart(`start the node with that version or a newer one`)},
		{"newer bootstrap.json", 3, damageFirstNode(damageByReplacingText(datadir.BootstrapFile, `"layout": 1`, `"layout": 2`)), "newer version", suggestUndoAndRestart(`start this node with that version`)},

		{"database of another program, original put back", 1, damageAllNodes(installForeignDatabase), "another program", suggestUndoAndRestart(`put the original file back`)},
		{"database of another program, original lost", 1, damageAllNodes(installForeignDatabase), "another program", suggestRestoreBackup},
		{"backup copied over the database, original put back", 1, damageAllNodes(undoableDamage(stateDatabasePath, replaceDatabaseWithBackup)), "is a backup", suggestUndoAndRestart(`put the original file back`)},
		{
			"write-ahead log of another database, original put back", 1,
			func(in *incident) string {
				in.stop(in.nodes...) // restart first, so that the data reaches the main file; a new database keeps all of it in the write-ahead log
				in.start(in.nodes...)
				in.snapshotAllNodes()
				return provokeAfterKill(damageAllNodes(undoableDamage(stateDatabasePath, replaceDatabaseWithBackup)))(in)
			},
			"does not belong to the database", suggestUndoAndRestart(`put the original back if you have it`),
		},
		{"database of another cluster, original put back", 1, damageAllNodes(undoableDamage("db", func(in *incident, dir string) {
			other := newIncident(in.t, 1)
			other.stop(other.nodes...)
			removeFiles("db")(in, dir)
			in.runCommand("cp", "-a", filepath.Join(other.nodes[0].dataDir, "db"), dir)
		})), "two clusters were mixed", suggestUndoAndRestart(`put the original db directory back`)},
		{"database missing, put back", 1, provokeAfterCompaction(damageAllNodes(undoableDamage("db", removeFiles("db")))), "is missing", suggestUndoAndRestart(`put the db directory back`)},
		{"log moved at run time, put back", 1, provokeMovedLogDir, "can no longer keep its data", suggestUndoAndRestart(`put them back or mount the volume, and start the node again`)},
		{
			"log moved at run time, rescued database restored", 1, provokeMovedLogDir, "can no longer keep its data",
			suggestion{"move the rest of the directory aside, run `orrery cluster recover --data (\\S+) --from-backup (\\S+)`, and then start the node", func(in *incident, m []string) {
				in.moveAside(in.nodes[0].dataDir)
				in.must(runRecovery(in.t.Context(), recovery.Config{Data: m[1], Backup: m[2]}))
				in.start(in.nodes[0])
			}},
		},
		{
			"log moved at run time on one node", 3, provokeMovedLogDir, "can no longer keep its data",
			suggestion{`move the rest of the directory aside and let the node join again`, suggestRejoin.followAdvice},
		},
		{
			"log moved at run time, the other nodes lost", 3, provokeMovedLogDir, "can no longer keep its data",
			suggestRestoreRescued,
		},
		{
			"log moved at run time on every node, one of them lagging", 3, provokeMovedLogDirsWithLaggingNode, "can no longer keep its data",
			suggestRestoreRescued,
		},
		{
			"database moved at run time on a majority, the other node lagging", 3, provokeLostDatabasesWithLaggingNode, "no usable database",
			suggestion{`if this incident left rescue files \(.*\), use a rescue file instead: choose the one with the highest term, then the highest index`, restoreMostRecentRescueFile},
		},
		{
			"log moved at run time, one other node left", 3, provokeMovedLogDir, "can no longer keep its data",
			suggestion{"If only a minority still have their data, run `orrery cluster recover` on the node with the most recent data", func(in *incident, _ []string) {
				in.stop(in.nodes...)
				in.recoverNode(in.nodes[1])
			}},
		},
		{"log moved at run time, nowhere to save the database", 1, func(in *incident) string {
			provokeRootOwnedFile(".")(in) // run as a non-root user, who cannot write to the parent of the data directory
			in.removeCause()
			in.overrides = append(in.overrides, func(c *childConfig) { c.TempDir = "/nonexistent" })
			in.start(in.nodes[0])
			return provokeMovedLogDir(in)
		}, "the open database could not be saved", suggestion{`use another node's data or a backup`, func(in *incident, m []string) {
			in.overrides = nil
			in.rebuildFromLatestBackup(m)
		}}},
		{"row damaged at run time", 3, provokeDamagedRow, "this node's database is damaged", suggestRestartWith(`restart the node to fetch a new copy from the leader`)},
		{"single node, row damaged at run time", 1, provokeDamagedRow, "no other node to fetch it from", suggestion{`restore a backup`, func(in *incident, _ []string) {
			in.must(in.restoreBackupFile(filepath.Join(in.nodes[0].dataDir, incidentBackupPath)))
		}}},

		{
			"recover without a directory", 1, func(in *incident) string { return in.openRecoveryExpectingError(&testNode{}) },
			"no data directory", recoverRight(`set the node's data directory with --data DIR`),
		},
		{
			"recover in the wrong directory", 1, func(in *incident) string { return in.openRecoveryExpectingError(&testNode{dataDir: in.t.TempDir()}) },
			"has no node.json", recoverRight(`specify the correct directory with --data DIR`),
		},
		{
			"recover while the node runs", 1, func(in *incident) string { return in.openRecoveryExpectingError(in.nodes[0]) },
			"in use by another node", recoverRight(`stop that node`),
		},
		{"recover a node without data", 3, func(in *incident) string {
			damageFirstNode(removeFiles("raft", "db"))(in)
			return in.openRecoveryExpectingError(in.nodes[0])
		}, "no usable database", suggestion{`recover another node of the cluster instead`, func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.recoverNode(in.nodes[1])
		}}},
		{"restore another file", 1, provokeBadBackup(func(b []byte) []byte { return b[100:] }), "backup", goodBackup("use a file created by `orrery backup`")},
		{"restore onto a small disk", 1, func(in *incident) string {
			backup := filepath.Join(in.nodes[0].dataDir, incidentBackupPath) // get this path before the node moves to the small volume, where the node would delete its copy of the backup
			mount := in.moveToOwnVolume()
			in.start(in.nodes[0])
			in.runCommand("fallocate", "-l", "240M", filepath.Join(mount, "filler"))
			in.removeCause = func() {
				in.runCommand("mount", "-o", "remount,size=1g", mount)
				in.must(in.restoreBackupFile(backup))
			}
			return fmt.Sprint(in.restoreBackupFile(backup))
		}, "disk", suggestion{`add (disk )?space`, func(in *incident, _ []string) { in.removeCause() }}},
		{"restore with a small disk on a follower, space added", 3, provokeRestoreOntoSmallFollower, "no disk space for another copy", suggestion{`add disk space on these nodes`, func(in *incident, _ []string) {
			in.removeCause()
			in.nodes[0].testCluster.eventually("the leader sees the space and restores", func() (bool, string) {
				err := in.restoreBackupFile(in.nodes[1].dataDir + ".db")
				return err == nil, fmt.Sprint(err)
			})
		}}},
		{"restore with a small disk on a follower, new cluster", 3, provokeRestoreOntoSmallFollower, "no disk space for another copy", suggestion{"rebuild the cluster on disks that have room .*: " + rebuildStepsPattern, func(in *incident, _ []string) {
			backup := in.nodes[1].dataDir + ".db"
			in.stop(in.nodes...)
			in.nodes = newTestCluster(in.t).addNodes(3)
			in.must(runRecovery(in.t.Context(), recovery.Config{Data: in.nodes[0].dataDir, Backup: backup}))
			in.start(in.nodes[0])
			in.start(in.nodes[1:]...)
		}}},
		{"restore a backup that contradicts itself", 1, provokeInconsistentBackup, "failed a test restore", goodBackup(`use a different backup`)},
		{"restore a truncated backup", 1, provokeBadBackup(func(b []byte) []byte { return b[:len(b)/2] }), "is truncated", goodBackup("use a file created by `orrery backup`")},
		{"restore a damaged backup", 1, provokeBadBackup(func(b []byte) []byte {
			b[len(b)/2] ^= 0xff
			return b
		}), "damaged", goodBackup(`use another backup`)},
	})
}

// TestQuarantinesArePrunedOnlyAfterCatchingUp damages the database of a node that cannot reach a
// leader. The node must keep all its quarantined databases until it has caught up with a leader. It
// must then keep only the first and the latest.
func TestQuarantinesArePrunedOnlyAfterCatchingUp(t *testing.T) {
	t.Parallel()
	in := newIncident(t, 3)
	n := in.nodes[0]
	kept := func() []string {
		paths, err := filepath.Glob(filepath.Join(n.dataDir, "db/quarantine-*"))
		in.must(err)
		for i, path := range paths {
			paths[i] = strings.TrimPrefix(filepath.Base(path), "quarantine-")
		}
		return paths
	}
	in.stop(in.nodes...)
	for _, name := range []string{"db/quarantine-2", "db/quarantine-9"} {
		in.must(os.Mkdir(filepath.Join(n.dataDir, name), 0o700))
	}
	overwriteWithGarbage(stateDatabasePath)(in, n.dataDir)
	in.spawn(n)
	n.waitUntilUnready("database_lost")
	if got, want := kept(), []string{"10", "2", "9"}; !slices.Equal(got, want) {
		t.Fatalf("without a leader, kept %v, want %v", got, want)
	}
	in.start(in.nodes[1:]...)
	waitForNodesReady(t, n)
	n.testCluster.eventually("only the first and the latest are kept", func() (bool, string) {
		got := kept()
		return slices.Equal(got, []string{"10", "2"}), strings.Join(got, " ")
	})
	in.checkJobs()
}
