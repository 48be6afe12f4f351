package fsm_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

const jobsBlock, tallyBlock = 1, 2

// alterSegmentBlock changes the nth block of the first segment, and keeps its checksum valid.
func alterSegmentBlock(t *testing.T, h *machinetest.Harness, n int, change func([]byte)) {
	t.Helper()
	alterSegmentFrame(t, h, n, func(frame []byte) []byte {
		block, err := record.DecompressDoc(frame)
		if err != nil {
			t.Fatal(err)
		}
		change(block)
		return record.AppendFrame(nil, block)
	})
}

// alterSegmentFrame is like alterSegmentBlock, but replaces the compressed bytes.
func alterSegmentFrame(t *testing.T, h *machinetest.Harness, n int, change func([]byte) []byte) {
	t.Helper()
	var doc []byte
	if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT doc FROM segments WHERE id = 1").Scan(&doc); err != nil {
		t.Fatal(err)
	}
	var start, end int
	for range n + 1 {
		start = end
		end += 4 + int(binary.BigEndian.Uint32(doc[start:]))
	}
	frame := change(doc[start+4 : end])
	doc = slices.Concat(doc[:start], binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame, doc[end:len(doc)-record.ChecksumSize])
	machinetest.ExecSQLOnFile(t, h.Live().DB.Path, fmt.Sprintf("UPDATE segments SET doc = x'%x' WHERE id = 1", record.AppendChecksum(doc)))
}

func TestRestoreReportsInvalidSegment(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		problem string
		block   int
		change  func([]byte)
	}{
		{"job 1: decode", jobsBlock, func(b []byte) { b[0] = 0xc1 }},
		{"not JSON", jobsBlock, func(b []byte) { b[bytes.Index(b, []byte(`{"`))] = '}' }},
		{"tally", tallyBlock, func(b []byte) { b[len(b)-2]++ }}, // the size of the jobs
	} {
		t.Run(tt.problem, func(t *testing.T) {
			from := packedHarness(t)
			alterSegmentBlock(t, from, tt.block, tt.change)
			path := from.WriteBackupFile()
			info, err := machinetest.ValidateBackup(t, path)
			if err != nil || !strings.Contains(fmt.Sprint(info.Anomalies), tt.problem) {
				t.Fatalf("got anomalies %+v and error %v, want an anomaly with %q", info.Anomalies, err, tt.problem)
			}
			h := machinetest.New(t, fsm.Config{})
			h.LastIndex = info.AppliedIndex + 1
			if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: h.LastIndex, Term: 1}); err != nil {
				t.Fatal(err)
			}
			h.Job(2) // in the same segment
			h.SubmitAndCompleteJobs(1)
			h.Flush()
			_, err = integrity.Check(t.Context(), h.Live().DB.ScanPool, h.LastIndex)
			machinetest.WantCode(t, err, integrity.CodeInconsistent)
		})
	}
}

// After a restore, every node has the same segment, so none may stop or discard its database.
func TestInvalidBlockIsNotDamage(t *testing.T) {
	t.Parallel()
	h := packedHarness(t)
	alterSegmentFrame(t, h, jobsBlock, func(frame []byte) []byte { return frame[:len(frame)-1] })
	h.Reopen()
	if _, err := h.Machine.Job(t.Context(), 1); err == nil || database.IsMissingOrDamaged(err) {
		t.Errorf("reading the job returned %v, want an error that is not damage", err)
	}
	for range 40 { // enough small segments for a compaction
		h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)
		h.Flush()
	}
	_, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index)
	machinetest.WantCode(t, err, integrity.CodeInconsistent)
}

type oneDayRules struct{}

func (oneDayRules) JobRetention(model.Key, string, job.State) job.Duration { return job.Day }
func (oneDayRules) NamespaceRetention(string, job.State) job.Duration      { return job.Day }
func (oneDayRules) IdempotencyKeyLifetime() job.Duration                   { return job.Day }

func TestRetentionSkipsUndecodableSegment(t *testing.T) {
	t.Parallel()
	h := packedHarness(t)
	alterSegmentBlock(t, h, jobsBlock, func(b []byte) { b[0] = 0xc1 })
	var expired []job.ID
	sweep := &query.Sweep{Now: h.Now.Add(2 * job.Day), Rules: oneDayRules{}}
	err := h.Machine.Query().EachExpiredJob(t.Context(), sweep, func(ids ...job.ID) error {
		expired = append(expired, ids...)
		return nil
	})
	if err == nil || len(expired) != segment.MinJobsPerSegment {
		t.Fatalf("got jobs %v and error %v, want the second segment's jobs and an error", expired, err)
	}
	h.MustApply(&command.Delete{Jobs: expired})
	h.Flush()
}

func TestBackupWithUndecodableRowFailsOrRestores(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "c"})
	h.Flush()
	for _, table := range append(tables.Specs(schema.NewestSupportedVersion), tables.Spec{Name: "feed"}, tables.Spec{Name: "requests"}) {
		const query = `SELECT group_concat(name) FROM pragma_table_info(?) WHERE name <> 'doc' AND (pk OR "notnull") AND dflt_value IS NULL`
		var columns string
		if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), query, table.Name).Scan(&columns); err != nil {
			t.Fatal(err)
		}
		doc := record.AppendChecksum([]byte{0xc1})
		ones := strings.Repeat("1, ", strings.Count(columns, ",")+1)
		machinetest.ExecSQLOnFile(t, h.Live().DB.Path, fmt.Sprintf("REPLACE INTO %s (%s, doc) VALUES (%s x'%x')", table.Name, columns, ones, doc))
		path := filepath.Join(t.TempDir(), "backup")
		if _, err := h.Machine.Backup(t.Context(), path, time.Now(), ""); err == nil {
			if _, err := machinetest.ValidateBackup(t, path); err != nil {
				t.Errorf("%s: the backup succeeded, but the restore failed: %v", table.Name, err)
			}
		}
		machinetest.ExecSQLOnFile(t, h.Live().DB.Path, fmt.Sprintf("DELETE FROM %s WHERE doc = x'%x'", table.Name, doc))
	}
	h.WriteBackupFile() // only the undecodable rows made backups fail
}

func TestUserDataDoesNotBlockTestRestore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]command.Command{
		"paused queue":    &command.PauseQueue{Queue: "trial", Paused: true},
		"paused type":     &command.PauseJobType{Name: "trial", Paused: true},
		"idempotency key": machinetest.IdempotentSubmit("trial-4", "h"),
	} {
		h := machinetest.New(t, fsm.Config{})
		h.MustApply(c)
		if _, err := machinetest.ValidateBackup(t, h.WriteBackupFile()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
