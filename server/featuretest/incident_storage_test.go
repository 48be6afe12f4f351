//go:build long

package featuretest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
	"golang.org/x/sys/unix"
)

func (in *incident) runCommand(name string, args ...string) {
	in.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil { //nolint:noctx // also runs during cleanup
		in.t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
}

func (in *incident) requireRoot(purpose string) {
	in.t.Helper()
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		in.t.Skip("needs root on Linux to " + purpose)
	}
}

// provokeAfterKill wraps a function that provokes an incident. The wrapper kills the first node and
// then calls that function.
func provokeAfterKill(provoke func(*incident) string) func(*incident) string {
	return func(in *incident) string {
		in.nodes[0].Kill()
		return provoke(in)
	}
}

// provokeRootOwnedFile runs the node as a user who owns everything in the data directory except the
// named file.
func provokeRootOwnedFile(name string) func(*incident) string {
	return damageAllNodes(makeRootOwned(name))
}

func makeRootOwned(name string) damageFunc {
	return func(in *incident, dir string) {
		in.requireRoot("run the node as another user")
		in.overrides = []option{withUID(65534)}
		in.removeCause = func() { in.runCommand("chown", "-R", "65534", dir) }
		in.removeCause()
		in.runCommand("chmod", "755", filepath.Dir(dir), filepath.Dir(filepath.Dir(dir)))
		in.runCommand("chown", "0", filepath.Join(dir, name))
		in.runCommand("chmod", "go=", filepath.Join(dir, name))
	}
}

// switchToDataCopy makes the stopped first node use a copy of its data directory.
func (in *incident) switchToDataCopy(to string) {
	in.runCommand("cp", "-a", in.nodes[0].dataDir, to)
	in.nodes[0].dataDir = to
}

// moveToOwnVolume stops the first node, moves its data directory to a separate file system and
// returns the mount point.
func (in *incident) moveToOwnVolume() string {
	in.requireRoot("mount a file system")
	in.stop(in.nodes[0])
	mount := in.t.TempDir()
	if err := mountSmallDisk(in.t.Context(), in.t, mount, "256m"); err != nil {
		in.t.Skipf("cannot mount a file system: %v", err)
	}
	in.switchToDataCopy(filepath.Join(mount, "data"))
	return mount
}

// mountExt4 mounts a new ext4 file system and returns its image file.
func (in *incident) mountExt4(mount string) (image string) {
	in.requireRoot("mount a file system")
	image = filepath.Join(in.t.TempDir(), "image")
	const create = `truncate -s 1G "$0" && mkfs.ext4 -q "$0" && mount -o loop "$0" "$1"`
	if out, err := exec.CommandContext(timeoutContext(in.t), "sh", "-c", create, image, mount).CombinedOutput(); err != nil {
		in.t.Skipf("cannot mount an ext4 image: %v: %s", err, out)
	}
	in.t.Cleanup(func() { in.runCommand("umount", mount) })
	return image
}

// moveToExt4 restarts the first node on an ext4 file system in an image file. It returns the image and
// the mount point.
func (in *incident) moveToExt4() (image, mount string) {
	mount = in.t.TempDir()
	image = in.mountExt4(mount)
	in.stop(in.nodes[0])
	in.switchToDataCopy(filepath.Join(mount, "data"))
	in.runCommand("sync", "-f", mount)
	in.start(in.nodes[0])
	in.submit(in.nodes[0])
	return image, mount
}

// moveSubdirToExt4 is like moveToExt4, but moves only one subdirectory of the data directory.
func (in *incident) moveSubdirToExt4(name string) (image, mount string) {
	n := in.nodes[0]
	in.stop(n)
	mount = filepath.Join(n.dataDir, name)
	saved := filepath.Join(in.t.TempDir(), name)
	in.runCommand("cp", "-a", mount, saved)
	image = in.mountExt4(mount)
	in.runCommand("cp", "-aT", saved, mount)
	in.runCommand("sync", "-f", mount)
	in.start(n)
	in.submit(n)
	return image, mount
}

// submitToBrokenDisk sends a job to the first node, which must not acknowledge it.
func (in *incident) submitToBrokenDisk() {
	ctx, cancel := context.WithTimeout(in.t.Context(), 2*time.Second)
	defer cancel()
	if j, err := in.nodes[0].client.Submit(ctx, api.Submission{Type: "lost"}); err == nil {
		in.t.Errorf("job %d was acknowledged", j.ID)
	}
}

// provokeHungDisk freezes the file system of the first node's log until the node reports the hang.
//
// The database stays on another file system. A write to its memory-mapped WAL index would block the
// whole process, which then logs nothing. logstore.StartWatchdog handles that case.
func provokeHungDisk(in *incident) string {
	_, mount := in.moveSubdirToExt4("raft")
	n := in.nodes[0]
	in.runCommand("fsfreeze", "--freeze", mount)
	defer in.runCommand("fsfreeze", "--unfreeze", mount)
	in.submitToBrokenDisk()
	n.waitForOutput("the disk is not responding")
	in.removeCause = func() { <-n.Exited } // the process cannot exit until its blocked writes return
	return n.stderr.String()
}

// failExt4 shuts down a file system, as ext4 does when its device fails. It sets in.removeCause to
// a function that mounts the file system again.
func (in *incident) failExt4(image, mount string) {
	const ext4Shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH in linux/ext4.h
	root, err := os.Open(mount)
	in.must(err)
	in.must(errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), ext4Shutdown, withoutFlush), root.Close()))
	in.removeCause = func() {
		in.runCommand("umount", mount)
		// Mount a copy, because another test's mount namespace may keep the failed file system alive.
		in.runCommand("cp", image, image+".copy")
		in.runCommand("mount", "-o", "loop", image+".copy", mount) // replays the file system's journal
	}
}

// provokeFailedDisk makes the first node's file system fail.
func provokeFailedDisk(in *incident) string {
	in.failExt4(in.moveToExt4())
	in.submitToBrokenDisk()
	<-in.nodes[0].Exited
	return in.nodes[0].stderr.String()
}

// provokeFailedDatabaseDisk puts the first node's database on a different file system from its log,
// and makes the database's file system fail.
func provokeFailedDatabaseDisk(in *incident) string {
	n := in.nodes[0]
	in.failExt4(in.moveSubdirToExt4("db"))
	ctx, cancel := context.WithCancel(timeoutContext(in.t))
	defer cancel()
	go func(exited <-chan struct{}) { <-exited; cancel() }(n.Exited)
	// Only the database's disk has failed. The node can still write its Raft log, so it may
	// acknowledge this job.
	if j, err := n.client.Submit(ctx, api.Submission{Type: "late"}); err == nil {
		in.ackedJobTypes[j.ID] = j.Type
	}
	<-ctx.Done()
	return n.stderr.String()
}

func provokeReadOnlyDisk(in *incident) string {
	mount := in.moveToOwnVolume()
	in.runCommand("mount", "-o", "remount,ro", mount)
	in.removeCause = func() { in.runCommand("mount", "-o", "remount,rw", mount) }
	return in.startExpectingError(in.nodes[0])
}

func provokeFullDisk(in *incident) string {
	f, err := os.Create(filepath.Join(in.moveToOwnVolume(), "filler"))
	in.must(err)
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	in.must(f.Close())
	if !errors.Is(err, syscall.ENOSPC) {
		in.t.Fatal(err)
	}
	in.removeCause = func() { in.must(os.Remove(f.Name())) }
	return in.startExpectingError(in.nodes[0])
}

// exhaustInodes lowers the inode limit of a tmpfs to the number in use. It sets in.removeCause to a
// function that raises the limit again.
func (in *incident) exhaustInodes(mount string) {
	limit := func(n uint64) { in.runCommand("mount", "-o", fmt.Sprint("remount,nr_inodes=", n), mount) }
	var stat unix.Statfs_t
	in.must(unix.Statfs(mount, &stat))
	limit(stat.Files - stat.Ffree)
	in.removeCause = func() { limit(stat.Files) }
}

// provokeBackupWithoutInodes requests a backup from a running node that cannot create files.
func provokeBackupWithoutInodes(in *incident) string {
	mount := in.moveToOwnVolume()
	in.start(in.nodes[0])
	in.checkJobs()
	in.exhaustInodes(mount)
	return in.backUpExpectingError(in.nodes[0])
}

func (in *incident) backUpExpectingError(n *testNode) string {
	_, err := n.client.Cluster.Backup(timeoutContext(in.t), filepath.Join(in.t.TempDir(), "backup.db"), nil)
	return fmt.Sprint(err)
}

// backUpAndRestore takes a backup from n. It then removes the cause of the error and restores the
// backup, so that the test's final check of the jobs also verifies the backup's content.
func (in *incident) backUpAndRestore(n *testNode) {
	in.t.Helper()
	path := filepath.Join(in.t.TempDir(), "backup.db")
	_, err := n.client.Cluster.Backup(timeoutContext(in.t), path, nil)
	in.must(err)
	in.removeCause()
	in.must(in.restoreBackupFile(path))
}

// provokeUnmountedVolume starts the first node while its data volume is listed in /etc/fstab but
// not mounted, and returns the node's output. The node runs in a separate mount namespace, so that
// the test can replace /etc/fstab.
func provokeUnmountedVolume(in *incident) string {
	volume, point, fstab := in.moveToOwnVolume(), in.t.TempDir(), filepath.Join(in.t.TempDir(), "fstab")
	writeFile(in.t, fstab, volume+" "+point+" none bind\n")
	const bind = `mount --bind "$0" /etc/fstab && exec "$1"`
	if out, err := exec.CommandContext(timeoutContext(in.t), "unshare", "-m", "sh", "-c", bind, fstab, "true").CombinedOutput(); err != nil {
		in.t.Skipf("cannot replace /etc/fstab in a mount namespace: %v: %s", err, out)
	}
	in.nodes[0].dataDir = filepath.Join(point, "data")
	in.removeCause = func() {
		in.runCommand("mount", "--bind", volume, point)
		in.t.Cleanup(func() { in.runCommand("umount", point) })
	}
	cmd := exec.CommandContext(timeoutContext(in.t), "unshare", "-m", "sh", "-c", bind, fstab, os.Args[0])
	cmd.Env = childEnviron(in.t, in.nodeOptions(in.nodes[0])...)
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// undoableDamage wraps d so that it saves a copy of the named file before damaging it. The
// incident's removeCause function puts the copy back.
func undoableDamage(name string, d damageFunc) damageFunc {
	return func(in *incident, dir string) {
		path, saved := filepath.Join(dir, name), filepath.Join(in.t.TempDir(), "saved")
		in.runCommand("cp", "-a", path, saved)
		in.removeCause = func() {
			in.must(os.RemoveAll(path))
			in.runCommand("cp", "-a", saved, path)
		}
		d(in, dir)
	}
}

func damageByReplacingText(name, from, to string) damageFunc {
	return func(in *incident, dir string) {
		replace := func(from, to string) {
			b, err := os.ReadFile(filepath.Join(dir, name))
			in.must(err)
			writeFile(in.t, filepath.Join(dir, name), strings.Replace(string(b), from, to, 1))
		}
		replace(from, to)
		in.removeCause = func() { replace(to, from) }
	}
}

// queryStoppedDatabase runs a statement on the database of a stopped node and returns the first value, if any.
func (in *incident) queryStoppedDatabase(dir, statement string) (value string) {
	in.t.Helper()
	db, err := sql.Open("sqlite", filepath.Join(dir, stateDatabasePath))
	in.must(err)
	if err := db.QueryRowContext(in.t.Context(), statement).Scan(&value); !errors.Is(err, sql.ErrNoRows) {
		in.must(err)
	}
	in.must(db.Close())
	return value
}

func installForeignDatabase(in *incident, dir string) {
	undoableDamage(stateDatabasePath, func(in *incident, dir string) {
		removeFiles(stateDatabasePath)(in, dir)
		in.queryStoppedDatabase(dir, "CREATE TABLE other (id INTEGER)")
	})(in, dir)
}

// provokeMovedLogDir renames the Raft log directory of the first node while the node is running,
// and returns the node's last output.
func provokeMovedLogDir(in *incident) string {
	n := in.nodes[0]
	path := filepath.Join(n.dataDir, "raft")
	in.moveAside(path)
	in.removeCause = func() { in.must(os.Rename(path+".old", path)) }
	n.waitForOutput("can no longer keep its data")
	<-n.Exited
	return n.stderr.String()
}

// provokeMovedLogDirsWithLaggingNode moves each node's Raft log directory while the node is
// running. Each node then saves a rescue backup and exits. The first node exits first, and the
// other nodes accept one more job before they exit. The first node's backup therefore lacks that
// job.
func provokeMovedLogDirsWithLaggingNode(in *incident) string {
	message := provokeMovedLogDir(in)
	others := in.nodes[1:]
	in.submit(others[0])
	for _, n := range others {
		in.moveAside(filepath.Join(n.dataDir, "raft"))
	}
	for _, n := range others {
		n.waitForOutput("can no longer keep its data")
		<-n.Exited
	}
	return message
}

// provokeLostDatabasesWithLaggingNode stops the first node and submits a job, so that the first
// node lags behind. It then removes the databases of the other two nodes while they are running,
// and restarts those nodes. It returns the error from trying to recover one of them.
func provokeLostDatabasesWithLaggingNode(in *incident) string {
	in.compactLogsByRestore()
	in.stop(in.nodes[0])
	others := in.nodes[1:]
	in.submit(others[0])
	for _, n := range others {
		in.moveAside(filepath.Join(n.dataDir, "db"))
	}
	for _, n := range others {
		n.waitForOutput("can no longer keep its data")
		<-n.Exited
	}
	in.spawn(others...)
	for _, n := range others {
		n.waitForOutput("found a rescue file")
		n.waitUntilUnready("database_lost")
	}
	in.stop(others...)
	return in.openRecoveryExpectingError(others[0])
}

var suggestRestoreRescued = suggestion{
	"The most recent copy has the highest term, then the highest index. .* rebuild the cluster from the most recent rescue file: " + rebuildStepsPattern,
	func(in *incident, match []string) {
		rescued := regexp.MustCompile(`has term (\d+), index (\d+) and was saved to (\S+\.db)`)
		m := rescued.FindStringSubmatch(in.nodes[0].stderr.String())
		if m == nil || !strings.Contains(m[3], "orrery-rescue-index-"+m[2]+"-term-"+m[1]+"-") {
			in.t.Fatalf("got %q, want a rescue file whose path has its index and term", m)
		}
		restoreMostRecentRescueFile(in, match)
	},
}

func restoreMostRecentRescueFile(in *incident, _ []string) {
	in.stop(in.nodes...)
	var best recovery.RescueFile
	for _, n := range in.nodes {
		for _, f := range recovery.FindRescueFiles(n.dataDir) {
			if filepath.Dir(filepath.Dir(f.Path)) != filepath.Dir(n.dataDir) {
				continue // this rescue file belongs to another test's cluster
			}
			if f.Term > best.Term || f.Term == best.Term && f.Index > best.Index {
				best = f
			}
		}
	}
	in.rebuild(best.Path)
}

// provokeDamagedRow damages a job's row in the first node's database, restarts the node and
// requests that job. The job is a finished one, so that the node does not already read the damaged
// row at startup.
func provokeDamagedRow(in *incident) string {
	n := in.nodes[0]
	j, err := n.client.Submit(timeoutContext(in.t), api.Submission{Type: "damaged"})
	in.must(err)
	_, err = n.client.Jobs.Cancel(timeoutContext(in.t), j.ID, "")
	in.must(err)
	in.stop(n)
	if in.queryStoppedDatabase(n.dataDir, "UPDATE jobs SET doc = zeroblob(length(doc)) WHERE id = (SELECT max(id) FROM jobs) RETURNING id") != fmt.Sprint(j.ID) {
		in.t.Fatalf("job %d is not the last row", j.ID)
	}
	in.start(n)
	ctx, cancel := context.WithCancel(timeoutContext(in.t))
	defer cancel()
	go func(exited <-chan struct{}) { <-exited; cancel() }(n.Exited)
	if _, err := n.client.Jobs.Get(ctx, j.ID); err == nil {
		in.t.Fatal("the damaged job was returned")
	}
	n.waitForOutput("is damaged")
	if len(in.nodes) > 1 {
		<-n.Exited
	} else {
		n.waitForOutput("no other node to fetch it from")
	}
	return n.stderr.String()
}

func (in *incident) restoreBackupFile(path string) error {
	_, err := in.nodes[0].client.Cluster.Restore(timeoutContext(in.t), path, client.RestoreOptions{Unpaused: true})
	return err
}

// provokeRestoreOntoSmallFollower fills the first node's disk, tries to restore a backup through
// the second node, and returns the error. The backup is stored next to the second node's data
// directory, as <data directory>.db.
func provokeRestoreOntoSmallFollower(in *incident) string {
	other := in.nodes[1]
	backup := other.dataDir + ".db"
	mount := in.moveToOwnVolume()
	_, err := other.client.Cluster.Backup(timeoutContext(in.t), backup, nil) // blocks until another node has become the leader
	in.must(err)
	in.start(in.nodes[0])
	in.runCommand("fallocate", "-l", "240M", filepath.Join(mount, "filler"))
	in.removeCause = func() { in.must(growMount(in.t.Context(), mount, "1g")) }
	other.testCluster.eventually("the leader sees the full disk", func() (bool, string) {
		_, err = other.client.Cluster.Restore(timeoutContext(in.t), backup, client.RestoreOptions{Unpaused: true})
		return err != nil, "the restore succeeded"
	})
	return err.Error()
}

// provokeBadBackup returns a function that modifies an uncompressed backup with the given callback,
// tries to restore the result, and returns the error message.
func provokeBadBackup(change func([]byte) []byte) func(*incident) string {
	return func(in *incident) string {
		b, err := os.ReadFile(filepath.Join(in.nodes[0].dataDir, incidentBackupPath))
		in.must(err)
		b, err = zstd.DecodeTo(nil, b)
		in.must(err)
		path := filepath.Join(in.t.TempDir(), "backup.db")
		writeFile(in.t, path, string(change(b)))
		return fmt.Sprint(in.restoreBackupFile(path))
	}
}

// provokeInconsistentBackup restores a backup that has a valid checksum, but whose SQL columns
// disagree with the encoded jobs.
func provokeInconsistentBackup(in *incident) string {
	return provokeBadBackup(func(b []byte) []byte {
		size := len(b) - int(backupfile.TrailerSize)
		dir := in.t.TempDir()
		path := filepath.Join(dir, stateDatabasePath)
		in.must(os.MkdirAll(filepath.Dir(path), 0o700))
		writeFile(in.t, path, string(b[:size]))
		in.queryStoppedDatabase(dir, "UPDATE jobs SET state = 5")
		in.must(backupfile.AddTrailer(in.t.Context(), path))
		edited, err := os.ReadFile(path)
		in.must(err)
		return edited
	})(in)
}
