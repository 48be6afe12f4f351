package fsm

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

func (ha *harness) writeBackupFile() string {
	ha.t.Helper()
	path := filepath.Join(ha.t.TempDir(), "backup.db")
	if _, err := ha.machine.Backup(ha.t.Context(), path, time.UnixMilli(int64(ha.now)), "v9"); err != nil {
		ha.t.Fatal(err)
	}
	return path
}

// logicalRows returns the column values that must be identical before a backup and after its
// restore.
func (ha *harness) logicalRows() (all []string) {
	ha.t.Helper()
	ha.flush()
	for _, query := range integrity.ReplicatedRowQueries(ha.machine.SchemaVersion())[2:] { // skip the meta and feed tables
		if strings.Contains(query, " FROM settings ") {
			continue // a restore records its index and time there
		}
		err := ha.machine.liveStore.DB.ForEachRow(ha.t.Context(), query, func(r database.RowScanner) error {
			cols, err := r.Columns()
			if err != nil {
				return err
			}
			values, to := make([]string, len(cols)), make([]any, len(cols))
			for i := range to {
				to[i] = &values[i]
			}
			err = r.Scan(to...)
			all = append(all, values...)
			return err
		})
		if err != nil {
			ha.t.Fatal(err)
		}
	}
	return all
}

func TestBackupOmitsDeletedPayloads(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h, content := newHarness(t, Config{}), workload.New(1)
	var ids []job.ID
	for range 12 { // enough for several freelist trunk pages
		c := submitCommand(nil)
		c.Spec.Payload = content.JSON(900_000)
		ids = append(ids, h.mustApply(c).Job)
	}
	h.flush()
	for _, id := range ids {
		h.mustApply(&command.Cancel{Job: id})
		h.mustApply(&command.Delete{Jobs: []job.ID{id}})
	}
	h.flush()
	path := h.writeBackupFile()
	if _, err := backupfile.Verify(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if size, err := backupfile.Compress(t.Context(), path); err != nil || size > 100<<10 {
		t.Errorf("a backup without jobs takes %d bytes, error %v", size, err)
	}
}

func TestBackup(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.mustApply(&command.InitCluster{ClusterID: "old"})
	for range 20 {
		id := b.mustApply(submitCommand(nil)).Job
		b.dispatch(id)
	}
	b.mustApply(idempotentSubmit("k", "h"))
	b.markSnapshot(b.lastIndex)
	want, index := b.logicalRows(), b.lastIndex
	path := b.writeBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err != nil || info.AppliedIndex != index || info.AppliedTerm != 1 || info.ClusterID != "old" || info.ProgramVersion != "v9" || info.CreatedAt != b.now {
		t.Fatalf("wrong backup info %+v, error %v", info, err)
	}
	if left, err := filepath.Glob(path + "*"); err != nil || len(left) != 1 {
		t.Errorf("got files %q, %v; want only the backup", left, err)
	}
	if _, err := b.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{}); err == nil {
		t.Error("InstallSnapshot accepted a backup without a restore marker")
	}

	restore := func(t *testing.T, c *harness, at SnapshotMarker) {
		t.Helper()
		before := c.machine.LastEntryTime()
		feed := c.machine.Feed().Subscribe(c.machine.Feed().LastEvent())
		got, err := c.machine.InstallSnapshot(t.Context(), copyFile(t, path), at)
		if err != nil || got.Index != at.Index || got.Term != at.Term || string(got.Configuration) != string(at.Configuration) {
			t.Fatalf("InstallSnapshot = %+v, %v; want the restore marker", got, err)
		}
		c.lastIndex = at.Index
		if got := c.logicalRows(); !slices.Equal(got, want) {
			t.Errorf("restored rows differ: got %d values, want %d", len(got), len(want))
		}
		if index, term := c.machine.AppliedPosition(); index != at.Index || term != at.Term {
			t.Errorf("got applied index %d and term %d, want those of the marker", index, term)
		}
		if m, ok := c.machine.LatestSnapshotMarker(); !ok || m.Index != at.Index {
			t.Errorf("got snapshot marker %+v, want the restore marker", m)
		}
		if i, conf := c.machine.Configuration(); i != at.ConfigurationIndex || string(conf) != string(at.Configuration) {
			t.Errorf("got configuration %d %q, want that of the marker", i, conf)
		}
		if c.machine.LastEntryTime() < before || c.machine.LastEntryTime() < info.CreatedAt {
			t.Error("the last entry time moved backward")
		}
		_, err = feed.Next(t.Context())
		wantCode(t, err, "events_trimmed")
	}

	t.Run("into the original cluster", func(t *testing.T) {
		b.mustApply(submitCommand(nil))
		lost := b.mustApply(submitCommand(nil)).Job
		b.now += 1000
		b.mustApply(&command.PauseQueue{Queue: "gone", Paused: true})
		restore(t, b, SnapshotMarker{Index: b.lastIndex + 1, Term: 1, ConfigurationIndex: 3, Configuration: []byte("conf")})
		if _, err := b.machine.Job(t.Context(), lost); err == nil {
			t.Errorf("job %d, created after the backup, survived the restore", lost)
		}
		sub := b.machine.Feed().Subscribe(b.machine.Feed().LastEvent())
		next := b.mustApply(submitCommand(nil)).Job
		if next <= lost {
			t.Errorf("got job ID %d, want more than the discarded ID %d", next, lost)
		}
		if events, err := sub.Next(t.Context()); err != nil || events[0].Job != next {
			t.Errorf("got events %v, %v; want an event for the new job", events, err)
		}
		b.reopen()
		if b.machine.ClusterID() != "old" {
			t.Error("the restore changed the cluster ID")
		}
		b.mustApply(submitCommand(nil))
	})

	t.Run("into a new cluster", func(t *testing.T) {
		c := newHarness(t, Config{})
		c.mustApply(&command.InitCluster{ClusterID: "new"})
		restore(t, c, SnapshotMarker{Index: info.AppliedIndex + 1, Term: 2, ConfigurationIndex: 1, Configuration: []byte("conf")})
		if c.machine.ClusterID() != "new" {
			t.Errorf("got cluster ID %q, want \"new\"", c.machine.ClusterID())
		}
		old := c.job(20)
		if old.State != job.Dispatched || uint64(old.Fence) > c.lastIndex {
			t.Errorf("job 20 has state %s and fence %d, want dispatched and at most %d", old.State, old.Fence, c.lastIndex)
		}
	})
}

// copyFile returns the path of a new copy of a file. Tests pass the copy to InstallSnapshot, which
// moves the file that it is given.
func copyFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), "clone.db")
	writeFile(t, to, string(b))
	return to
}

func TestBackupRejectsBadInput(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for range 300 {
		h.mustApply(submitCommand(nil))
	}
	h.applyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: submitCommand(nil)})
	h.markSnapshot(h.lastIndex)
	good := h.writeBackupFile()
	content, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	file := func(t *testing.T, content []byte, change string) string {
		path := filepath.Join(t.TempDir(), "x")
		writeFile(t, path, string(content))
		if change != "" {
			editBackupFile(t, path, func() { execSQLOnFile(t, path, change) })
		}
		return path
	}
	flipped := slices.Clone(content)
	for i := len(flipped) / 2; i < len(flipped)/2+200; i++ {
		flipped[i] ^= 0xff
	}
	turned := file(t, content, "")
	editBackupFile(t, turned, func() { flipBit(t, turned, "jobs") })
	request := file(t, content, "")
	editBackupFile(t, request, func() { flipBit(t, request, "requests") })
	for _, tt := range []struct {
		name, path, code string
	}{
		{"missing", filepath.Join(t.TempDir(), "none"), "backup_unreadable"},
		{"empty", file(t, nil, ""), "not_a_backup"},
		{"not a database", file(t, []byte("hello hello hello hello hello"), ""), "not_a_backup"},
		{"cut", file(t, content[:len(content)-5000], ""), "backup_incomplete"},
		{"longer", file(t, append(slices.Clone(content), 0), ""), "backup_incomplete"},
		{"twice", file(t, slices.Concat(content, content), ""), "backup_damaged"},
		{"damaged", file(t, flipped, ""), "backup_damaged"},
		{"another program's database", file(t, content, "PRAGMA application_id = 1"), "not_a_backup"},
		{"newer schema", file(t, content, "PRAGMA user_version = 50"), "schema_too_new"},
		{"snapshot instead of a backup", h.copyDatabase(), "backup_incomplete"},
		{"flipped bit in a job", turned, "backup_damaged"},
		{"flipped bit in a request", request, "backup_damaged"},
		{"missing table", file(t, content, "DROP TABLE queues"), "backup_damaged"},
		{"extra table", file(t, content, "CREATE TABLE more (id INTEGER)"), "backup_damaged"},
		{"statistics", file(t, content, "ANALYZE"), "backup_damaged"},
		{"forged sequence table", file(t, content, "PRAGMA writable_schema = ON; CREATE TABLE sqlite_sequence(name, seq CHECK (seq))"), "backup_damaged"},
		{"missing index", file(t, content, "DROP INDEX jobs_due"), "backup_damaged"},
		{"extra trigger", file(t, content, "CREATE TRIGGER x AFTER INSERT ON jobs BEGIN DELETE FROM jobs; END"), "backup_damaged"},
		{"extra view", file(t, content, "CREATE VIEW x AS SELECT * FROM jobs"), "backup_damaged"},
		{"renamed column", file(t, content, "ALTER TABLE jobs RENAME COLUMN tags TO taqs"), "backup_damaged"},
		{"extra column", file(t, content, "ALTER TABLE agents ADD COLUMN more TEXT"), "backup_damaged"},
		{"ID counter too low", file(t, content, "UPDATE meta SET last_id = 7"), "backup_damaged"},
		{"ID counter exhausted", file(t, content, "UPDATE meta SET last_id = 9223372036854775807"), "backup_damaged"},
		{"timestamp out of range", file(t, content, "UPDATE meta SET last_time = 9223372036854775807"), "backup_damaged"},
		{"missing meta row", file(t, content, "DELETE FROM meta"), "backup_damaged"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := backupfile.Verify(t.Context(), tt.path)
			wantCode(t, err, tt.code)
		})
	}
	if _, err := backupfile.Verify(t.Context(), good); err != nil {
		t.Error(err)
	}

	t.Run("a column that does not match its job", func(t *testing.T) {
		path := file(t, content, "UPDATE jobs SET state = 5 WHERE id = 9")
		info, err := backupfile.Verify(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		wantCode(t, strictDryRunRestore(t.Context(), path, info), "backup_unusable")
		if left, err := filepath.Glob(path + "*"); err != nil || len(left) != 1 {
			t.Errorf("got files %q, %v; want only the backup", left, err)
		}
	})

	t.Run("a corrupt row fails the backup", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, firstGenerationDBPath(dir), "jobs")
		var damageErrs []error
		h := newHarness(t, Config{Dir: dir, OnDamage: func(err error) { damageErrs = append(damageErrs, err) }})
		to := t.TempDir()
		if _, err := h.machine.Backup(t.Context(), filepath.Join(to, "b"), time.Now(), ""); !database.IsMissingOrDamaged(err) {
			t.Errorf("got error %v, want a corruption error", err)
		}
		if len(damageErrs) != 1 {
			t.Errorf("OnDamage received %v, want 1 error", damageErrs)
		}
		if left, err := os.ReadDir(to); err != nil || len(left) != 0 {
			t.Errorf("got leftover files %v, %v; want none", left, err)
		}
	})
	t.Run("a cancelled backup leaves no files", func(t *testing.T) {
		dir := t.TempDir()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := h.machine.Backup(ctx, filepath.Join(dir, "b"), time.Now(), ""); !errors.Is(err, context.Canceled) {
			t.Errorf("got error %v, want context.Canceled", err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("got leftover files %v, %v; want none", left, err)
		}
	})
	t.Run("missing directory or full disk", func(t *testing.T) {
		_, err := h.machine.Backup(t.Context(), filepath.Join(t.TempDir(), "none", "b"), time.Now(), "")
		wantCode(t, err, "invalid_backup_directory")
		wantCode(t, backupfile.CheckFreeSpace(good, 1<<60, 0), "disk_full")
	})
}

// editBackupFile lets a test modify a backup without invalidating its checksum. It removes the
// checksum trailer, calls change(), and appends a new trailer.
func editBackupFile(t *testing.T, path string, change func()) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, info.Size()-backupfile.TrailerSize); err != nil {
		t.Fatal(err)
	}
	change()
	if err := backupfile.AddTrailer(t.Context(), path); err != nil {
		t.Fatal(err)
	}
}

// This test damages a backup by truncating it or flipping bits. The backup must then either be
// rejected or restore exactly the original rows. In some cases the test also recomputes the
// checksum, which hides the damage. The restored rows may then differ, but the state machine must
// still accept jobs.
func TestDamagedBackups(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.mustApply(&command.InitCluster{ClusterID: "c"})
	for i := range 60 {
		id := b.mustApply(submitCommand(nil)).Job
		if i%3 == 0 {
			b.dispatch(id)
		}
	}
	b.mustApply(idempotentSubmit("k", "h"))
	b.applyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: submitCommand(nil)})
	b.mustApply(&command.PauseQueue{Queue: "q", Paused: true})
	b.markSnapshot(b.lastIndex)
	want := b.logicalRows()
	content, err := os.ReadFile(b.writeBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	s := testenv.NormalOrLong(1, rand.Uint64())
	t.Logf("seed %d", s)
	random := rand.New(rand.NewPCG(s, 0))
	rejected, same := 0, 0
	for range backupFuzzIterations(t, testenv.NormalOrLong(8, 60)) {
		damaged := slices.Clone(content)
		switch random.IntN(4) {
		case 0:
			damaged = damaged[:random.IntN(len(damaged))]
		default:
			for range 1 + random.IntN(3) {
				damaged[random.IntN(len(damaged))] ^= 1 << random.IntN(8)
			}
		}
		path := filepath.Join(t.TempDir(), "b")
		writeFile(t, path, string(damaged))
		fits := random.IntN(3) == 0 && len(damaged) > int(backupfile.TrailerSize)
		if fits {
			editBackupFile(t, path, func() {})
		}
		info, err := backupfile.Verify(t.Context(), path)
		if err == nil {
			_, err = DryRunRestore(t.Context(), path, info)
		}
		if err != nil {
			if job.KindOf(err) != job.Invalid && job.KindOf(err) != job.Unavailable {
				t.Fatalf("%v", err)
			}
			rejected++
			continue
		}
		c := newHarness(t, Config{})
		c.mustApply(&command.InitCluster{ClusterID: "c"})
		if _, err := c.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: info.AppliedIndex + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
		c.lastIndex = info.AppliedIndex + 1
		if got := c.logicalRows(); !slices.Equal(got, want) && !fits {
			t.Fatal("the restored rows differ from the original")
		}
		c.mustApply(submitCommand(nil))
		c.close()
		same++
	}
	t.Logf("%d rejected, %d restored", rejected, same)
}

// TestRestoreKeepsLongestLease restores a backup with a short lease setting into a cluster that has
// used a 40s lease. Agents may still hold 40s leases, so the restore must not lower LongestLease.
func TestRestoreKeepsLongestLease(t *testing.T) {
	t.Parallel()
	from := newHarness(t, Config{})
	from.setSetting("lease", int64(3*job.Second))
	from.mustApply(&command.ConfirmShorterLease{SettingsRev: from.machine.Settings().Rev})
	from.mustApply(submitCommand(nil))
	path := from.writeBackupFile()
	h := newHarness(t, Config{})
	h.setSetting("lease", int64(40*job.Second))
	h.setSetting("lease", int64(20*job.Second))
	if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: 1000, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	h.lastIndex = 1000
	before := h.machine.Settings().EffectiveSettings()
	if before.LongestLease != 40*job.Second || before.Lease > 15*job.Second {
		t.Errorf("got lease %s and longest lease %s, want at most 15s and 40s", before.Lease, before.LongestLease)
	}
	path = h.writeBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err == nil {
		err = strictDryRunRestore(t.Context(), path, info)
	}
	if err != nil {
		t.Error(err)
	}
	h.mustApply(&command.ConfirmShorterLease{SettingsRev: before.Rev})
	if s := h.machine.Settings().EffectiveSettings(); s.LongestLease != s.Lease {
		t.Errorf("the longest lease is still %s after ConfirmShorterLease", s.LongestLease)
	}
}

// TestRestoreWaitsForActiveLeases restores a backup while an agent is running a job that is not in
// the backup. It checks that the restore suspends dispatching for the length of that job's lease.
func TestRestoreWaitsForActiveLeases(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	path := h.writeBackupFile()
	silent := func() job.Duration {
		t.Helper()
		h.lastIndex += 1000
		if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: h.lastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		return h.machine.Settings().RestoreHoldDuration
	}
	if got := silent(); got != 0 {
		t.Errorf("with no active jobs: got restore hold %s, want 0", got)
	}
	path = h.writeBackupFile() // InstallSnapshot consumed the previous file
	id := h.mustApply(submitCommand(func(s *model.Spec) { s.Lease = job.Minute })).Job
	h.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()}) // just before the restore, so not yet flushed
	if got := silent(); got != job.Minute {
		t.Errorf("with an active job: got restore hold %s, want its 1m lease", got)
	}
	h.setSetting("cancel_grace", 20_000)
	if got := h.machine.Settings().RestoreHoldDuration; got != job.Minute {
		t.Errorf("after a settings change: got restore hold %s, want 1m", got)
	}
}

func TestCopiesRespectDiskReserve(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	free, err := disk.FreeBytes(dir)
	if err != nil {
		t.Fatal(err)
	}
	reserve := 2 * free
	h := newHarness(t, Config{DiskReserve: func() int64 { return reserve }})
	if _, err := h.machine.Backup(t.Context(), filepath.Join(dir, "backup"), time.Now(), ""); err != nil {
		t.Errorf("backup with half of the reserve free: %v", err)
	}
	if _, err := h.machine.CopyDatabaseTo(t.Context(), filepath.Join(dir, "snapshot")); err != nil {
		t.Errorf("snapshot with half of the reserve free: %v", err)
	}
	reserve = 8 * free
	_, err = h.machine.Backup(t.Context(), filepath.Join(dir, "backup"), time.Now(), "")
	wantCode(t, err, "disk_full")
	if _, err := h.machine.CopyDatabaseTo(t.Context(), filepath.Join(dir, "snapshot")); err == nil {
		t.Error("a snapshot was allowed to use the disk space reserved for the Raft log")
	}
}
