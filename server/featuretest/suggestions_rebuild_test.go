//go:build long

package featuretest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/recovery"
)

// TestSuggestionsForBackupFiles follows the advice for a backup that a rebuild or restore rejects.
func TestSuggestionsForBackupFiles(t *testing.T) {
	t.Parallel()
	runSuggestionCases(t, []suggestionCase{
		{"empty backup, rebuilt", 1, func(in *incident) string {
			in.loseDataDir()
			return in.rebuildExpectingError(in.createEmptyBackup())
		}, "contains no data", suggestRebuildAgain(`use another backup or rescue file`)},
		{"empty backup, restored", 1, func(in *incident) string {
			return fmt.Sprint(in.restoreBackupFile(in.createEmptyBackup()))
		}, "contains no data", suggestion{`use another backup or rescue file`, func(in *incident, _ []string) {
			in.checkJobs() // the rejected restore changed nothing
			in.must(in.restoreBackupFile(filepath.Join(in.nodes[0].dataDir, incidentBackupPath)))
		}}},
		{"backup in the rebuild's temporary directory", 1, func(in *incident) string {
			in.loseDataDir()
			backup := filepath.Join(in.nodes[0].dataDir, datadir.RebuildDir, "backup.db")
			in.must(os.MkdirAll(filepath.Dir(backup), 0o700))
			in.must(os.Rename(in.lostBackup(), backup))
			in.removeCause = func() { in.must(os.Rename(backup, in.lostBackup())) }
			return in.rebuildExpectingError(backup)
		}, "which a rebuild empties first", suggestUndoAndRebuild(`move the file out of the data directory and run the command again`)},
		{"backup older than a rescue file, used anyway", 1, func(in *incident) string {
			n := in.nodes[0]
			_, err := n.client.Submit(timeoutContext(in.t), api.Submission{Type: "abandoned"})
			in.must(err)
			provokeMovedLogDir(in)
			in.loseDataDir()
			in.removeCause = func() { in.moveRescueFiles(n, in.t.TempDir()) }
			return in.rebuildExpectingError(in.lostBackup())
		}, "is more recent than the backup", suggestUndoAndRebuild(`to use this backup anyway, first move the rescue file to another directory`)},
		{"diverged backup, used anyway", 1, func(in *incident) string {
			in.loseDataDir()
			in.must(os.Rename(in.createDivergedBackup(), in.lostBackup()))
			return in.rebuildExpectingError(in.lostBackup())
		}, "may contain incorrect data", suggestion{`pass --allow-diverged`, func(in *incident, _ []string) {
			in.must(runRecovery(in.t.Context(), recovery.Config{Data: in.nodes[0].dataDir, Backup: in.lostBackup(), AllowDiverged: true}))
			in.start(in.nodes[0])
		}}},
		{"no space for the rebuild", 1, func(in *incident) string {
			mount := in.moveToOwnVolume()
			in.loseDataDir()
			in.runCommand("sh", "-c", `fallocate -l $(($(stat -f -c '%a * %S' "$0") - 65536)) "$0/filler"`, mount)
			in.removeCause = func() { in.must(growMount(in.t.Context(), mount, "1g")) }
			return in.rebuildExpectingError(in.lostBackup())
		}, "disk", suggestUndoAndRebuild(`add (disk )?space`)},
		{"unrelated backup, rebuilt", 1, provokeUnrelatedRestore, "has already issued IDs", suggestion{
			"rebuild from the backup: " + rebuildStepsPattern, func(in *incident, _ []string) { in.rebuild(in.lostBackup()) },
		}},
		{"unrelated backup, ID reuse allowed", 1, provokeUnrelatedRestore, "has already issued IDs", suggestion{
			`pass --allow-id-reuse`, func(in *incident, _ []string) {
				_, err := in.nodes[0].client.Cluster.Restore(timeoutContext(in.t), in.lostBackup(), client.RestoreOptions{Unpaused: true, AllowIDReuse: true})
				in.must(err)
			},
		}},
	})
}

// TestSuggestionsForDataDirPath follows the advice for a data directory that cannot be created or
// belongs to the wrong user.
func TestSuggestionsForDataDirPath(t *testing.T) {
	t.Parallel()
	const (
		install    = "`sudo install -d -m 700 -o (\\S+) (\\S+)`"
		asThatUser = "run the command as that user, for example with `sudo -u (\\S+)`"
		asRoot     = "a rebuild as root would create files"
	)
	rebuildAsRoot := func(in *incident, backup string) {
		in.overrides = nil
		in.rebuildFirstNode(backup)
	}
	runSuggestionCases(t, []suggestionCase{
		{"dangling link, volume mounted", 1, damageAllNodes(func(in *incident, dir string) {
			in.loseDataDir()
			in.must(os.Symlink(dir+".volume", dir))
			in.removeCause = func() { in.must(os.Rename(dir+".lost", dir+".volume")) }
		}), "is a symbolic link whose target", suggestUndoAndRestart(`check the link and mount its volume`)},
		{"dangling link, target created", 1, func(in *incident) string {
			in.loseDataDir()
			in.must(os.Symlink(in.nodes[0].dataDir+".volume", in.nodes[0].dataDir))
			return in.rebuildExpectingError(in.lostBackup())
		}, "is a symbolic link", suggestion{`whose target (\S+) is missing; .* create the target directory`, func(in *incident, m []string) {
			in.must(os.Mkdir(m[1], 0o700))
			in.rebuildFirstNode(in.lostBackup())
		}}},
		{"cannot be created, volume mounted", 1, provokeUncreatableDataDir, "cannot be created", suggestion{
			`check the path and mount its volume`, func(in *incident, _ []string) {
				in.must(os.Rename(in.nodes[0].dataDir+".lost", in.nodes[0].dataDir))
				in.start(in.nodes[0])
			},
		}},
		{"cannot be created, created for the user", 1, provokeUncreatableDataDir, "cannot be created", suggestion{install, func(in *incident, m []string) {
			in.runCommand("install", "-d", "-m", "700", "-o", m[1], m[2])
			in.recoverAsUser(m[1], m[2], in.lostBackup())
		}}},
		{"another user's directory, rebuilt as that user", 1, provokeRootRebuildInEmptyDir, asRoot, suggestion{asThatUser, func(in *incident, m []string) {
			in.recoverAsUser(m[1], in.nodes[0].dataDir, in.lostBackup())
		}}},
		{"another user's directory, given to root", 1, provokeRootRebuildInEmptyDir, asRoot, suggestion{
			`make root the owner of the directory first`, func(in *incident, _ []string) {
				in.runCommand("chown", "0", in.nodes[0].dataDir)
				rebuildAsRoot(in, in.lostBackup())
			},
		}},
		{"another user's missing directory, rebuilt as that user", 1, provokeRootRebuildInMissingDir, asRoot, suggestion{
			install + " and " + asThatUser, func(in *incident, m []string) {
				in.runCommand("install", "-d", "-m", "700", "-o", m[1], m[2])
				in.recoverAsUser(m[3], m[2], in.onlyRescueFile())
			},
		}},
		{"another user's missing directory, created as root", 1, provokeRootRebuildInMissingDir, asRoot, suggestion{
			`create the directory as root first`, func(in *incident, _ []string) {
				in.must(os.Mkdir(in.nodes[0].dataDir, 0o700))
				rebuildAsRoot(in, in.onlyRescueFile())
			},
		}},
		{"partly rebuilt, joined instead", 3, damageFirstNode(func(in *incident, dir string) {
			in.loseDataDir()
			in.must(os.MkdirAll(filepath.Join(dir, datadir.RebuildDir), 0o700))
		}), "did not finish", suggestion{`move the directory aside if the node should join a running cluster`, suggestRejoin.followAdvice}},
	})
}

// TestSuggestionsForRescueFiles follows the advice for rescue files that are unfinished, forged or
// from another cluster.
func TestSuggestionsForRescueFiles(t *testing.T) {
	t.Parallel()
	runSuggestionCases(t, []suggestionCase{
		{"data put back", 1, func(in *incident) string {
			n := in.nodes[0]
			in.moveAside(n.dataDir)
			n.waitForOutput("can no longer keep its data")
			<-n.Exited
			in.removeCause = func() { in.must(os.Rename(n.dataDir+".old", n.dataDir)) }
			return in.startExpectingError(n)
		}, refusesEmptyCluster, suggestUndoAndRestart(`put the data back or mount its volume, and start the node again`)},
		{"unfinished rescue", 1, func(in *incident) string {
			provokeMovedLogDir(in)
			in.loseDataDir()
			// Simulate a node that was killed during the rescue.
			file := in.onlyRescueFile()
			writeFile(in.t, filepath.Dir(file)+".incomplete", "")
			in.must(os.Rename(file, file+".part"))
			return in.startExpectingError(in.nodes[0])
		}, "left the marker", suggestRebuildAgain("rebuild the cluster from the latest backup .*: " + rebuildStepsPattern)},
		{"forged rescue file", 1, provokeForgedRescueFile, "is more recent than the backup", suggestion{
			`(\S+) \(owned by the user \S+; if the node did not run as that user, do not use the file and move it to another directory`,
			func(in *incident, m []string) {
				in.must(os.Rename(m[1], filepath.Join(in.t.TempDir(), "forged.db")))
				in.rebuildFirstNode(in.lostBackup())
			},
		}},
		{"backup of the wrong cluster", 1, func(in *incident) string {
			other := newIncident(in.t, 1)
			other.loseDataDir()
			in.submit(in.nodes[0])
			in.deleteDataWhileRunning(in.nodes[0])
			return in.rebuildExpectingError(other.lostBackup())
		}, "has no known relation", suggestion{`pass its most recent rescue file to --from-backup instead`, func(in *incident, _ []string) {
			in.rebuildFirstNode(in.onlyRescueFile())
		}}},
		{"outdated copy lost as well", 1, provokeLossOfOutdatedCopy, "may have data that this node lacked", suggestion{
			"rebuild the cluster from the rescue file that has your data: " + rebuildStepsPattern + `\. The rescue file (\S+) is more recent`,
			func(in *incident, m []string) { in.rebuild(m[1]) },
		}},
		{"second cluster loses its files", 3, func(in *incident) string {
			acked := maps.Clone(in.ackedJobTypes)
			defer func() { in.ackedJobTypes = acked }()
			provokeSecondCluster(in)
			in.must(os.RemoveAll(in.nodes[0].dataDir + ".old"))
			return provokeMovedLogDir(in)
		}, "was running separately from cluster", suggestion{
			`move the rest of the directory aside and start the node with --join (\S+) and without --bootstrap-expect`,
			func(in *incident, m []string) {
				waitForNodesReady(in.t, in.nodes[1:]...)
				in.rejoin(in.nodes[0], &testNode{clusterAddr: m[1]})
			},
		}},
		{"new node loses its files before it joins", 3, func(in *incident) string {
			n := in.nodes[0]
			in.stop(in.nodes...)
			in.loseDataDir()
			in.spawn(n)
			n.waitUntilUnready("--bootstrap-expect 3")
			return provokeMovedLogDir(in)
		}, "it saved no rescue file", suggestion{`move the rest of the directory aside and start the node again`, func(in *incident, _ []string) {
			in.moveAside(in.nodes[0].dataDir)
			in.start(in.nodes...)
		}}},
	})
}

// TestSuggestionForDryRunWithoutTempDir is not parallel, because it changes the environment.
func TestSuggestionForDryRunWithoutTempDir(t *testing.T) {
	in, writable := newIncident(t, 1), t.TempDir()
	in.loseDataDir()
	dryRun := recovery.Config{Data: in.nodes[0].dataDir, Backup: in.lostBackup(), DryRun: true}
	t.Setenv("TMPDIR", filepath.Join(writable, "missing"))
	if _, err := recovery.Open(t.Context(), dryRun); err == nil || !strings.Contains(err.Error(), "set TMPDIR to a writable directory") {
		t.Fatalf("Open() = %v, want advice to set TMPDIR", err)
	}
	t.Setenv("TMPDIR", writable)
	r, err := recovery.Open(t.Context(), dryRun)
	in.must(err)
	in.must(r.Close())
	in.rebuildFirstNode(in.lostBackup())
	in.checkRecovered()
}

// loseDataDir stops the first node and takes its data directory away. See also lostBackup.
func (in *incident) loseDataDir() {
	in.t.Helper()
	n := in.nodes[0]
	in.stop(n)
	in.must(os.Rename(n.dataDir, n.dataDir+".lost"))
}

// lostBackup returns the path of the incident's backup after loseDataDir.
func (in *incident) lostBackup() string {
	return filepath.Join(in.nodes[0].dataDir+".lost", incidentBackupPath)
}

// onlyRescueFile returns the path of the first node's rescue file. There must be exactly one.
func (in *incident) onlyRescueFile() string {
	in.t.Helper()
	paths, err := filepath.Glob(filepath.Join(filepath.Dir(in.nodes[0].dataDir), "orrery-rescue-*", "*.db"))
	if err != nil || len(paths) != 1 {
		in.t.Fatalf("found the rescue files %v (%v), want one", paths, err)
	}
	return paths[0]
}

// rebuildFirstNode rebuilds and starts the first node. Unlike rebuild, it moves nothing aside, so
// it must cope with whatever a failed attempt has left.
func (in *incident) rebuildFirstNode(backup string) {
	in.t.Helper()
	in.must(runRecovery(in.t.Context(), recovery.Config{Data: in.nodes[0].dataDir, Backup: backup}))
	in.start(in.nodes[0])
}

// rebuildExpectingError returns the error of a rebuild, including its hint.
func (in *incident) rebuildExpectingError(backup string) string {
	err := runRecovery(in.t.Context(), recovery.Config{Data: in.nodes[0].dataDir, Backup: backup})
	if e, ok := errors.AsType[*job.Error](err); ok {
		return e.Message + "; " + e.Hint
	}
	return fmt.Sprint(err)
}

// createEmptyBackup returns the path of a backup from a node that never had any cluster data.
func (in *incident) createEmptyBackup() string {
	in.t.Helper()
	dir := in.t.TempDir()
	backup := filepath.Join(dir, "backup.db")
	m, err := fsm.Open(in.t.Context(), fsm.Config{Dir: filepath.Join(dir, "db")})
	in.must(err)
	in.must(errors.Join(m.BackupFromWriter(in.t.Context(), backup, time.Now(), "test"), m.Close()))
	return backup
}

// suggestRebuildAgain returns a suggestion that rebuilds the first node from lostBackup.
func suggestRebuildAgain(pattern string) suggestion {
	return suggestion{pattern, func(in *incident, _ []string) { in.rebuildFirstNode(in.lostBackup()) }}
}

// suggestUndoAndRebuild is like suggestRebuildAgain, but first removes the cause of the error.
func suggestUndoAndRebuild(pattern string) suggestion {
	return suggestion{pattern, func(in *incident, _ []string) {
		in.removeCause()
		in.rebuildFirstNode(in.lostBackup())
	}}
}

// provokeUnrelatedRestore replaces the cluster with an empty one, makes that issue an ID, and
// returns the error from restoring the first cluster's backup.
func provokeUnrelatedRestore(in *incident) string {
	n := in.nodes[0]
	in.loseDataDir()
	in.start(n)
	_, err := n.client.Submit(timeoutContext(in.t), api.Submission{Type: "unrelated"})
	in.must(err)
	return fmt.Sprint(in.restoreBackupFile(in.lostBackup()))
}

// switchToOtherUser stops the first node and gives its files to the user that runs it from now on.
// The parent of the data directory still belongs to root.
func (in *incident) switchToOtherUser() {
	in.stop(in.nodes[0])
	makeRootOwned(".")(in, in.nodes[0].dataDir)
	in.removeCause()
}

func provokeUncreatableDataDir(in *incident) string {
	in.switchToOtherUser()
	in.loseDataDir()
	return in.startExpectingError(in.nodes[0])
}

func provokeRootRebuildInEmptyDir(in *incident) string {
	in.switchToOtherUser()
	in.loseDataDir()
	in.runCommand("install", "-d", "-m", "700", "-o", "65534", in.nodes[0].dataDir)
	return in.rebuildExpectingError(in.lostBackup())
}

func provokeRootRebuildInMissingDir(in *incident) string {
	n := in.nodes[0]
	in.switchToOtherUser()
	in.runCommand("chown", "65534", filepath.Dir(n.dataDir)) // keeps the rescue file out of the shared temporary directory
	in.start(n)
	in.deleteDataWhileRunning(n)
	in.runCommand("chown", "0", filepath.Dir(n.dataDir))
	return in.rebuildExpectingError(in.onlyRescueFile())
}

// provokeForgedRescueFile returns the error from a rebuild next to another user's file whose name
// claims that it is a recent rescue file.
func provokeForgedRescueFile(in *incident) string {
	in.requireRoot("create a file for another user")
	n := in.nodes[0]
	in.stop(n)
	d, err := datadir.Open(n.dataDir, "test")
	in.must(err)
	forged := filepath.Join(filepath.Dir(n.dataDir), "orrery-rescue-index-999-term-999-cluster-"+d.ClusterID()+"-node-n-a-1.db")
	in.must(d.Close())
	in.loseDataDir()
	writeFile(in.t, forged, "forged")
	in.runCommand("chown", "65534", forged)
	in.runCommand("chmod", "1777", filepath.Dir(forged))
	return in.rebuildExpectingError(in.lostBackup())
}

// provokeLossOfOutdatedCopy makes a node save a rescue file, restarts it from an earlier copy of
// its data directory, and makes it lose that too. It returns the node's output.
func provokeLossOfOutdatedCopy(in *incident) string {
	n := in.nodes[0]
	in.stop(n)
	in.runCommand("cp", "-a", n.dataDir, n.dataDir+".copy")
	// Each start begins a new term, so the first rescue file has a later term than the second.
	for range 2 {
		in.stop(n)
		in.start(n)
		in.submit(n)
	}
	in.deleteDataWhileRunning(n)
	in.must(os.Rename(n.dataDir+".copy", n.dataDir))
	in.start(n)
	return provokeMovedLogDir(in)
}
