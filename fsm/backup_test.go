package fsm_test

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
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

// logicalRows returns the column values that must be identical before a backup and after its
// restore.
func logicalRows(ha *machinetest.Harness) (all []string) {
	ha.T.Helper()
	ha.Flush()
	for _, query := range integrity.ReplicatedRowQueries(ha.Machine.SchemaVersion())[2:] { // skip the meta and feed tables
		if strings.Contains(query, " FROM settings ") {
			continue // a restore records its index and time there
		}
		err := ha.Live().DB.ForEachRow(ha.T.Context(), query, func(r database.RowScanner) error {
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
			ha.T.Fatal(err)
		}
	}
	return all
}

func TestBackupOmitsDeletedPayloads(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h, content := machinetest.New(t, fsm.Config{}), workload.New(1)
	var ids []job.ID
	for range 12 { // enough for several freelist trunk pages
		c := machinetest.SubmitCommand(nil)
		c.Spec.Payload = content.JSON(900_000)
		ids = append(ids, h.MustApply(c).Job)
	}
	h.Flush()
	for _, id := range ids {
		h.MustApply(&command.Cancel{Job: id})
		h.MustApply(&command.Delete{Jobs: []job.ID{id}})
	}
	h.Flush()
	path := h.WriteBackupFile()
	if _, err := backupfile.Verify(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if size, err := backupfile.Compress(t.Context(), path); err != nil || size > 100<<10 {
		t.Errorf("a backup without jobs takes %d bytes, error %v", size, err)
	}
}

func TestBackup(t *testing.T) {
	t.Parallel()
	b := machinetest.New(t, fsm.Config{})
	b.MustApply(&command.InitCluster{ClusterID: "old"})
	for range 20 {
		id := b.MustApply(machinetest.SubmitCommand(nil)).Job
		b.Dispatch(id)
	}
	b.MustApply(machinetest.IdempotentSubmit("k", "h"))
	markSnapshot(b, b.LastIndex)
	want, index := logicalRows(b), b.LastIndex
	path := b.WriteBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err != nil || info.AppliedIndex != index || info.AppliedTerm != 1 || info.ClusterID != "old" || info.ProgramVersion != "v9" || info.CreatedAt != b.Now {
		t.Fatalf("wrong backup info %+v, error %v", info, err)
	}
	if left, err := filepath.Glob(path + "*"); err != nil || len(left) != 1 {
		t.Errorf("got files %q, %v; want only the backup", left, err)
	}
	if _, err := b.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{}); err == nil {
		t.Error("InstallSnapshot accepted a backup without a restore marker")
	}

	restore := func(t *testing.T, c *machinetest.Harness, at fsm.SnapshotMarker) {
		t.Helper()
		before := c.Machine.LastEntryTime()
		feed := c.Machine.Feed().Subscribe(c.Machine.Feed().LastEvent())
		got, err := c.Machine.InstallSnapshot(t.Context(), copyFile(t, path), at)
		if err != nil || got.Index != at.Index || got.Term != at.Term || string(got.Configuration) != string(at.Configuration) {
			t.Fatalf("InstallSnapshot = %+v, %v; want the restore marker", got, err)
		}
		c.LastIndex = at.Index
		if got := logicalRows(c); !slices.Equal(got, want) {
			t.Errorf("restored rows differ: got %d values, want %d", len(got), len(want))
		}
		if index, term := c.Machine.AppliedPosition(); index != at.Index || term != at.Term {
			t.Errorf("got applied index %d and term %d, want those of the marker", index, term)
		}
		if m, ok := c.Machine.LatestSnapshotMarker(); !ok || m.Index != at.Index {
			t.Errorf("got snapshot marker %+v, want the restore marker", m)
		}
		if i, conf := c.Machine.Configuration(); i != at.ConfigurationIndex || string(conf) != string(at.Configuration) {
			t.Errorf("got configuration %d %q, want that of the marker", i, conf)
		}
		if c.Machine.LastEntryTime() < before || c.Machine.LastEntryTime() < info.CreatedAt {
			t.Error("the last entry time moved backward")
		}
		_, err = feed.Next(t.Context())
		machinetest.WantCode(t, err, "events_trimmed")
	}

	t.Run("into the original cluster", func(t *testing.T) {
		b.MustApply(machinetest.SubmitCommand(nil))
		lost := b.MustApply(machinetest.SubmitCommand(nil)).Job
		b.Now += 1000
		b.MustApply(&command.PauseQueue{Queue: "gone", Paused: true})
		restore(t, b, fsm.SnapshotMarker{Index: b.LastIndex + 1, Term: 1, ConfigurationIndex: 3, Configuration: []byte("conf")})
		if _, err := b.Machine.Job(t.Context(), lost); err == nil {
			t.Errorf("job %d, created after the backup, survived the restore", lost)
		}
		sub := b.Machine.Feed().Subscribe(b.Machine.Feed().LastEvent())
		next := b.MustApply(machinetest.SubmitCommand(nil)).Job
		if next <= lost {
			t.Errorf("got job ID %d, want more than the discarded ID %d", next, lost)
		}
		if events, err := sub.Next(t.Context()); err != nil || events[0].Job != next {
			t.Errorf("got events %v, %v; want an event for the new job", events, err)
		}
		b.Reopen()
		if b.Machine.ClusterID() != "old" {
			t.Error("the restore changed the cluster ID")
		}
		b.MustApply(machinetest.SubmitCommand(nil))
	})

	t.Run("into a new cluster", func(t *testing.T) {
		c := machinetest.New(t, fsm.Config{})
		c.MustApply(&command.InitCluster{ClusterID: "new"})
		restore(t, c, fsm.SnapshotMarker{Index: info.AppliedIndex + 1, Term: 2, ConfigurationIndex: 1, Configuration: []byte("conf")})
		if c.Machine.ClusterID() != "new" {
			t.Errorf("got cluster ID %q, want \"new\"", c.Machine.ClusterID())
		}
		old := c.Job(20)
		if old.State != job.Dispatched || uint64(old.Fence) > c.LastIndex {
			t.Errorf("job 20 has state %s and fence %d, want dispatched and at most %d", old.State, old.Fence, c.LastIndex)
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
	machinetest.WriteFile(t, to, string(b))
	return to
}

func TestBackupRejectsBadInput(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for range 300 {
		h.MustApply(machinetest.SubmitCommand(nil))
	}
	h.ApplyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: machinetest.SubmitCommand(nil)})
	markSnapshot(h, h.LastIndex)
	good := h.WriteBackupFile()
	content, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	file := func(t *testing.T, content []byte, change string) string {
		path := filepath.Join(t.TempDir(), "x")
		machinetest.WriteFile(t, path, string(content))
		if change != "" {
			machinetest.EditBackupFile(t, path, func() { machinetest.ExecSQLOnFile(t, path, change) })
		}
		return path
	}
	flipped := slices.Clone(content)
	for i := len(flipped) / 2; i < len(flipped)/2+200; i++ {
		flipped[i] ^= 0xff
	}
	turned := file(t, content, "")
	machinetest.EditBackupFile(t, turned, func() { flipBit(t, turned, "jobs") })
	request := file(t, content, "")
	machinetest.EditBackupFile(t, request, func() { flipBit(t, request, "requests") })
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
		{"snapshot instead of a backup", copyDatabase(h), "backup_incomplete"},
		{"flipped bit in a job", turned, "backup_damaged"},
		{"flipped bit in a request", request, "backup_damaged"},
		{"missing table", file(t, content, "DROP TABLE queues"), "backup_damaged"},
		{"extra table", file(t, content, "CREATE TABLE more (id INTEGER)"), "backup_damaged"},
		{"statistics", file(t, content, "ANALYZE"), "backup_damaged"},
		{"forged sequence table", file(t, content, "PRAGMA writable_schema = ON; CREATE TABLE sqlite_sequence(name, seq CHECK (seq))"), "backup_damaged"},
		{"missing index", file(t, content, "DROP INDEX jobs_due"), "backup_damaged"},
		{"unused page", file(t, content, "CREATE TABLE x (id); PRAGMA writable_schema = ON; DELETE FROM sqlite_schema WHERE name = 'x'"), "backup_damaged"},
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
			machinetest.WantCode(t, err, tt.code)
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
		machinetest.WantCode(t, machinetest.StrictDryRunRestore(t.Context(), path, info), "backup_unusable")
		if left, err := filepath.Glob(path + "*"); err != nil || len(left) != 1 {
			t.Errorf("got files %q, %v; want only the backup", left, err)
		}
	})

	t.Run("a corrupt row fails the backup", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, machinetest.FirstGenerationDBPath(dir), "jobs")
		var damageErrs []error
		h := machinetest.New(t, fsm.Config{Dir: dir, OnDamage: func(err error) { damageErrs = append(damageErrs, err) }})
		to := t.TempDir()
		if _, err := h.Machine.Backup(t.Context(), filepath.Join(to, "b"), time.Now(), ""); !database.IsMissingOrDamaged(err) {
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
		if _, err := h.Machine.Backup(ctx, filepath.Join(dir, "b"), time.Now(), ""); !errors.Is(err, context.Canceled) {
			t.Errorf("got error %v, want context.Canceled", err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("got leftover files %v, %v; want none", left, err)
		}
	})
	t.Run("missing directory or full disk", func(t *testing.T) {
		_, err := h.Machine.Backup(t.Context(), filepath.Join(t.TempDir(), "none", "b"), time.Now(), "")
		machinetest.WantCode(t, err, "invalid_backup_directory")
		machinetest.WantCode(t, backupfile.CheckFreeSpace(good, 1<<60, 0), "disk_full")
	})
}

// This test damages a backup by truncating it or flipping bits. The backup must then either be
// rejected or restore exactly the original rows. In some cases the test also recomputes the
// checksum, which hides the damage. The restored rows may then differ, but the state machine must
// still accept jobs.
func TestDamagedBackups(t *testing.T) {
	t.Parallel()
	b := machinetest.New(t, fsm.Config{})
	b.MustApply(&command.InitCluster{ClusterID: "c"})
	for i := range 60 {
		id := b.MustApply(machinetest.SubmitCommand(nil)).Job
		if i%3 == 0 {
			b.Dispatch(id)
		}
	}
	b.MustApply(machinetest.IdempotentSubmit("k", "h"))
	b.ApplyItems(command.Item{Request: command.NewIdempotentRequest("r"), Command: machinetest.SubmitCommand(nil)})
	b.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
	markSnapshot(b, b.LastIndex)
	want := logicalRows(b)
	content, err := os.ReadFile(b.WriteBackupFile())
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
		machinetest.WriteFile(t, path, string(damaged))
		fits := random.IntN(3) == 0 && len(damaged) > int(backupfile.TrailerSize)
		if fits {
			machinetest.EditBackupFile(t, path, func() {})
		}
		info, err := backupfile.Verify(t.Context(), path)
		if err == nil {
			_, err = fsm.DryRunRestore(t.Context(), path, info)
		}
		if err != nil {
			if job.KindOf(err) != job.Invalid && job.KindOf(err) != job.Unavailable {
				t.Fatalf("%v", err)
			}
			rejected++
			continue
		}
		c := machinetest.New(t, fsm.Config{})
		c.MustApply(&command.InitCluster{ClusterID: "c"})
		if _, err := c.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: info.AppliedIndex + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
		c.LastIndex = info.AppliedIndex + 1
		if got := logicalRows(c); !slices.Equal(got, want) && !fits {
			t.Fatal("the restored rows differ from the original")
		}
		c.MustApply(machinetest.SubmitCommand(nil))
		c.Close()
		same++
	}
	t.Logf("%d rejected, %d restored", rejected, same)
}

// TestRestoreKeepsLongestLease restores a backup with a short lease setting into a cluster that has
// used a 40s lease. Agents may still hold 40s leases, so the restore must not lower LongestLease.
func TestRestoreKeepsLongestLease(t *testing.T) {
	t.Parallel()
	from := machinetest.New(t, fsm.Config{})
	from.SetSetting("lease", int64(3*job.Second))
	from.MustApply(&command.ConfirmShorterLease{SettingsRev: from.Machine.Settings().Rev})
	from.MustApply(machinetest.SubmitCommand(nil))
	path := from.WriteBackupFile()
	h := machinetest.New(t, fsm.Config{})
	h.SetSetting("lease", int64(40*job.Second))
	h.SetSetting("lease", int64(20*job.Second))
	if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: 1000, Term: 1, Configuration: []byte("conf")}); err != nil {
		t.Fatal(err)
	}
	h.LastIndex = 1000
	before := h.Machine.Settings().EffectiveSettings()
	if before.LongestLease != 40*job.Second || before.Lease > 15*job.Second {
		t.Errorf("got lease %s and longest lease %s, want at most 15s and 40s", before.Lease, before.LongestLease)
	}
	path = h.WriteBackupFile()
	info, err := backupfile.Verify(t.Context(), path)
	if err == nil {
		err = machinetest.StrictDryRunRestore(t.Context(), path, info)
	}
	if err != nil {
		t.Error(err)
	}
	h.MustApply(&command.ConfirmShorterLease{SettingsRev: before.Rev})
	if s := h.Machine.Settings().EffectiveSettings(); s.LongestLease != s.Lease {
		t.Errorf("the longest lease is still %s after ConfirmShorterLease", s.LongestLease)
	}
}

// TestRestoreWaitsForActiveLeases restores a backup while an agent is running a job that is not in
// the backup. It checks that the restore suspends dispatching for the length of that job's lease.
func TestRestoreWaitsForActiveLeases(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	path := h.WriteBackupFile()
	silent := func() job.Duration {
		t.Helper()
		h.LastIndex += 1000
		if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: h.LastIndex, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		return h.Machine.Settings().RestoreDelayDuration
	}
	if got := silent(); got != 0 {
		t.Errorf("with no active jobs: got restore delay %s, want 0", got)
	}
	path = h.WriteBackupFile() // InstallSnapshot consumed the previous file
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Lease = job.Minute })).Job
	h.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}) // just before the restore, so not yet flushed
	if got := silent(); got != job.Minute {
		t.Errorf("with an active job: got restore delay %s, want its 1m lease", got)
	}
	h.SetSetting("cancel_grace", 20_000)
	if got := h.Machine.Settings().RestoreDelayDuration; got != job.Minute {
		t.Errorf("after a settings change: got restore delay %s, want 1m", got)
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
	h := machinetest.New(t, fsm.Config{DiskReserve: func() int64 { return reserve }})
	if _, err := h.Machine.Backup(t.Context(), filepath.Join(dir, "backup"), time.Now(), ""); err != nil {
		t.Errorf("backup with half of the reserve free: %v", err)
	}
	if _, err := h.Machine.CopyDatabaseTo(t.Context(), filepath.Join(dir, "snapshot")); err != nil {
		t.Errorf("snapshot with half of the reserve free: %v", err)
	}
	reserve = 8 * free
	_, err = h.Machine.Backup(t.Context(), filepath.Join(dir, "backup"), time.Now(), "")
	machinetest.WantCode(t, err, "disk_full")
	if _, err := h.Machine.CopyDatabaseTo(t.Context(), filepath.Join(dir, "snapshot")); err == nil {
		t.Error("a snapshot was allowed to use the disk space reserved for the Raft log")
	}
}
