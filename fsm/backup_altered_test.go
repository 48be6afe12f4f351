package fsm_test

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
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

// populatedHarness returns a harness whose database has rows in most tables.
func populatedHarness(t *testing.T, seed uint64) *machinetest.Harness {
	t.Helper()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "c"})
	h.SetSetting("attempt_log_size", 16<<10)
	g := newLogGenerator(seed, h)
	g.applyRandomEntries(25)
	h.Flush()
	h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)
	for i := range 3 {
		id := h.MustApply(machinetest.IdempotentSubmit(fmt.Sprint("k", i), "h")).Job
		h.MustApply(&command.PauseQueue{Queue: h.Job(id).Queue})
		fence := h.Dispatch(id)
		for range i + 1 {
			h.MustApply(&command.AppendLog{Job: id, Fence: fence, Lines: machinetest.LogLines(int(lastLogLineSeq(h, id, fence))+1, 40, 200)})
		}
	}
	schedule := &command.SetSchedule{Name: "every", TickCursor: h.Now, NextTickAt: h.Now + 1, Spec: model.ScheduleSpec{
		Expressions: []string{"@daily"}, Template: model.Template{Spec: model.Spec{Type: "x"}},
	}}
	model.NormalizeScheduleSpec(&schedule.Spec)
	h.MustApply(schedule)
	h.MustApply(&command.TriggerSchedule{Schedule: "every"})
	h.MustApply(&command.SetAgent{Agent: model.Agent{ID: "agent-1", Session: "s1", Status: job.AgentReady, Slots: 2, ConnectedAt: h.Now}})
	h.MustApply(machinetest.CreateBatchCommand(2))
	h.MustApply(&command.StartOperation{Action: job.BulkCancel, Filter: "type=none"})
	markSnapshot(h, h.LastIndex)
	return h
}

func lastLogLineSeq(ha *machinetest.Harness, id job.ID, fence job.Fence) int64 {
	ha.T.Helper()
	n, err := ha.Machine.LastLogLineSeq(ha.T.Context(), id, fence)
	if err != nil {
		ha.T.Fatal(err)
	}
	return n
}

// restoreAndUseAlteredBackup restores a backup and exercises the result. It finishes the active
// jobs, deletes some jobs, triggers the schedules, and verifies and reopens the database. None of
// this may stop the state machine.
func restoreAndUseAlteredBackup(t *testing.T, path string, info backupfile.Info) {
	t.Helper()
	h := machinetest.New(t, fsm.Config{})
	h.AllowAnomalies = info.Anomalies.Count > 0
	if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: info.AppliedIndex + 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	h.LastIndex, h.Now = info.AppliedIndex+1, h.Machine.LastEntryTime()
	h.MustApply(&command.PauseQueue{Queue: "new", Paused: true}) // make sure that the queue exists before resuming it
	h.MustApply(&command.PauseQueue{Queue: "new"})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Queue = "new" })).Job
	fence := h.Dispatch(id)
	h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	if strings.Contains(fmt.Sprint(info.Anomalies), "restored unchanged") { // see integrity.CheckForRestore
		_, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index)
		machinetest.WantCode(t, err, integrity.CodeInconsistent)
		return
	}
	for i := range min(id, 1000) + 1 { // visit at most 1,000 jobs, because an altered backup may have a huge ID counter
		j, err := h.Machine.Job(t.Context(), i)
		if err != nil {
			continue
		}
		if j.State.Active() {
			h.Apply(&command.AppendLog{Job: i, Fence: j.Fence, Lines: machinetest.LogLines(int(lastLogLineSeq(h, i, j.Fence))+1, 30, 400)})
			h.Apply(&command.FinishAttempt{Job: i, Fence: j.Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, LastLogLineSeq: lastLogLineSeq(h, i, j.Fence) + 2})
		}
		if _, err := h.Machine.Query().JobLog(t.Context(), i, query.LogQuery{AttemptNumber: -1}); err != nil {
			t.Fatal(err)
		}
		if j.IdempotencyKey != "" {
			h.Apply(machinetest.IdempotentSubmit(j.IdempotencyKey, "h"))
		}
	}
	for i := range min(id, 1000) + 1 {
		h.Apply(&command.CloseBatch{Batch: i}, &command.CancelBatch{Batch: i})
	}
	for _, s := range h.Machine.Schedules() {
		h.Apply(&command.TriggerSchedule{Schedule: s.Name}, &command.PauseSchedule{Name: s.Name, ExpectedRev: s.Rev, Paused: true})
	}
	h.Apply(&command.Retry{Job: 1}, &command.Delete{Jobs: []job.ID{1, 2, 3, 4, 5, 6, 7, 8, id}})
	h.Reopen()
	h.VerifyAndHash()
	if found, err := integrity.FindAnomaliesAndCorrections(t.Context(), h.Live().DB, h.LastIndex); err != nil || found.HasCorrections() {
		t.Errorf("after using the restored database: got %+v, %v; want no corrections", found, err)
	}
}

func TestAlteredBackups(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	b := populatedHarness(t, 1)
	content, err := os.ReadFile(b.WriteBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	const rejected, reported, harmless = "rejected", "reported", "harmless"
	for i, tt := range []struct {
		name string
		want string
		// Each case alters the backup in one of three ways:
		//   - The query field holds SQL to execute.
		//   - The change field modifies a document in the given table.
		//   - The job field modifies an active job.
		query, table string
		change       func(map[string]any)
		job          func(*model.Job)
	}{
		{name: "nothing", want: harmless},
		{name: "segment with the wrong owner", want: rejected, query: "INSERT INTO segment_owners SELECT 'snone', id FROM segments"},
		{name: "segment with the wrong members", want: rejected, query: "INSERT OR REPLACE INTO segment_members SELECT id, x'8000' FROM segments"},
		{name: "members of a missing segment", want: rejected, query: "INSERT INTO segment_members VALUES (99999, x'8000')"},
		{name: "damaged inline log", want: rejected, table: "jobs", change: func(j map[string]any) { j["il"] = []byte{0, 9} }},
		{name: "missing log chunk", want: rejected, query: "DELETE FROM log_chunks WHERE id = (SELECT max(id) FROM log_chunks)"},
		{name: "all logs missing", want: rejected, query: "DELETE FROM log_chunks; DELETE FROM log_heads"},
		{name: "missing log head", want: rejected, query: "DELETE FROM log_heads WHERE rowid_is_not_there"},
		{name: "missing idempotency key", want: rejected, query: "DELETE FROM key_changes"},
		{name: "renumbered key changes", want: rejected, query: "UPDATE key_changes SET last_change = last_change + 1000000"},
		{name: "schema row holds a blob", want: rejected, query: "PRAGMA writable_schema = ON; UPDATE sqlite_schema SET type = CAST(type AS BLOB) WHERE name = 'backup'"},
		{name: "missing first row of the type counts", want: harmless, query: "DELETE FROM type_counts WHERE queue = ''"},
		{name: "missing job", want: reported, query: "DELETE FROM jobs WHERE id = (SELECT max(id) FROM jobs)"},
		{name: "missing segment", want: reported, query: "DELETE FROM segments"},
		{name: "duplicate segment", want: rejected, query: "INSERT INTO segments SELECT id + 1, last, created_from, created_to, finished_from, finished_to, queues, types, doc, words FROM segments"},
		{name: "segment with the wrong first ID", want: rejected, query: "UPDATE segments SET id = id + 1"},
		{name: "segment in the wrong block", want: rejected, query: "UPDATE segments SET id = id + 1024"},
		{name: "segment with the wrong last ID", want: rejected, query: "UPDATE segments SET last = last - 1"},
		{name: "segment with a huge last ID", want: rejected, query: "UPDATE segments SET last = 1 << 40"},
		{name: "segment with the wrong types", want: rejected, query: "UPDATE segments SET types = '|x|'"},
		{name: "segment with the wrong search words", want: rejected, query: "UPDATE segments SET words = x'01020304'"},
		{name: "job in both a segment and a row", want: rejected, query: "INSERT INTO jobs (" + record.JobColumnsSQL + ", payload_at) SELECT (SELECT id FROM segments), state, place, type, priority, ready_at, created_at, finished_at, expires_at, retention, agent, error_kind, tags, correlation_id, doc, schedule, keyed, batch, error_group, claims, pinned_version, retry, held_until, payload_at FROM jobs ORDER BY state = 5 DESC LIMIT 1"},
		{name: "missing queue", want: reported, query: "DELETE FROM queues WHERE name = 'queue-1'"},
		{name: "request IDs with a future log index", want: rejected, query: "UPDATE requests SET idx = 1 << 40 WHERE idx = (SELECT max(idx) FROM requests)"},
		{name: "request IDs with a negative log index", want: rejected, query: "UPDATE requests SET idx = -1 WHERE idx = (SELECT min(idx) FROM requests)"},
		{name: "backup with a negative log index", want: rejected, query: "UPDATE backup SET applied_index = -1"},
		{name: "backup with the maximum log index", want: rejected, query: "UPDATE backup SET applied_index = 9223372036854775807"},
		{name: "backup with a log index before its jobs", want: rejected, query: "UPDATE backup SET applied_index = 1"},
		{name: "duplicate backup metadata", want: rejected, query: "INSERT INTO backup SELECT * FROM backup"},
		{name: "missing tick history", want: reported, query: "DELETE FROM ticks WHERE schedule = 'every'"},
		{name: "tick history without a schedule", want: reported, query: "UPDATE ticks SET schedule = 'none' WHERE schedule = 'every'"},
		{name: "missing schedule", want: reported, query: "DELETE FROM schedules WHERE name = 'every'"},
		{name: "agent with a mismatched ID", want: rejected, query: "UPDATE agents SET name = 'other' WHERE name = 'agent-1'"},
		{name: "settings row with the wrong name", want: rejected, query: "UPDATE settings SET name = 'other'"},
		{name: "batch with a mismatched ID", want: rejected, query: "UPDATE batches SET id = 1 << 40 WHERE id = (SELECT max(id) FROM batches)"},
		{name: "batch with a mismatched state", want: rejected, query: "UPDATE batches SET state = 4 WHERE id = (SELECT max(id) FROM batches)"},
		{name: "missing batch", want: reported, query: "DELETE FROM batches WHERE id = (SELECT max(id) FROM batches)"},
		{name: "batch job count too low", want: reported, table: "batches", change: func(b map[string]any) { b["j"].([]any)[2] = int64(1) }},
		{name: "batch job count too high", want: reported, table: "batches", change: func(b map[string]any) { b["j"].([]any)[3] = int64(1) }},
		{name: "batch finished job count too high", want: harmless, table: "batches", change: func(b map[string]any) { b["j"].([]any)[5] = int64(7) }},
		{name: "batch with an invalid callback", want: reported, table: "batches", change: func(b map[string]any) {
			b["s"].(map[string]any)["os"].(map[string]any)["s"].(map[string]any)["t"] = ""
		}},
		{name: "all events missing", want: harmless, query: "DELETE FROM feed"},
		{name: "events with a future log index", want: harmless, query: "UPDATE feed SET idx = 1 << 40 WHERE idx = (SELECT max(idx) FROM feed)"},
		{name: "very large ID counter", want: harmless, query: "UPDATE meta SET last_id = 1 << 47"},
		{name: "type count too high", want: reported, table: "type_counts", change: func(x map[string]any) { x["c"].([]any)[2] = int64(99) }},
		{name: "missing type counts", want: reported, query: "DELETE FROM type_counts WHERE queue <> ''"},
		{name: "operation with a mismatched ID", want: rejected, query: "UPDATE operations SET name = 'x' WHERE name = (SELECT max(name) FROM operations)"},
		{name: "missing settings", want: harmless, query: "DELETE FROM settings"},
		{name: "missing request IDs", want: harmless, query: "DELETE FROM requests"},
		{name: "missing agent", want: harmless, query: "DELETE FROM agents"},
		{name: "queue count too high", want: reported, table: "queues", change: func(q map[string]any) { q["c"].([]any)[2] = int64(99) }},
		{name: "queue with a mismatched name", want: rejected, table: "queues", change: func(q map[string]any) { q["q"].(map[string]any)["n"] = "other" }},
		{name: "setting out of range", want: reported, table: "settings", change: func(s map[string]any) {
			s["v"].([]any)[0].(map[string]any)["v"] = int64(1) << 60
		}},
		{name: "unknown setting", want: harmless, table: "settings", change: func(s map[string]any) {
			s["v"].([]any)[0].(map[string]any)["n"] = "zzz"
		}},
		{name: "log head with the wrong line count", want: rejected, table: "log_heads", change: func(h map[string]any) { h["s"] = int64(1) << 30 }},
		{name: "log chunk missing a line", want: rejected, table: "log_chunks", change: func(c map[string]any) { c["l"] = c["l"].([]any)[1:] }},
		{name: "schedule with the wrong open job count", want: reported, table: "schedules", change: func(s map[string]any) { s["op"] = int64(50) }},
		{name: "schedule with a huge catch-up limit", want: reported, table: "schedules", change: func(s map[string]any) {
			s["s"].(map[string]any)["cu"].(map[string]any)["m"] = int64(1) << 40
		}},
		{name: "schedule with an invalid expression", want: harmless, table: "schedules", change: func(s map[string]any) {
			s["s"].(map[string]any)["ex"] = []any{"no such words"}
		}},
		{name: "schedule with an unknown time zone", want: harmless, table: "schedules", change: func(s map[string]any) {
			s["s"].(map[string]any)["tz"] = "Nowhere/City"
		}},
		{name: "agent with too many slots", want: rejected, table: "agents", change: func(a map[string]any) { a["s"] = int64(1) << 50 }},
		{name: "agent with an invalid status", want: rejected, table: "agents", change: func(a map[string]any) { a["st"] = int64(99) }},
		{name: "job with an invalid state", want: rejected, job: func(j *model.Job) { j.State = 77 }},
		{name: "job with the wrong state", want: reported, job: func(j *model.Job) { j.State = job.Pending }},
		{name: "active job without attempts", want: rejected, job: func(j *model.Job) { j.Attempts = nil }},
		{name: "active job whose attempt has finished", want: reported, job: func(j *model.Job) { j.Attempts[len(j.Attempts)-1].Outcome = job.OutcomeLost }},
		{name: "attempt with an invalid outcome", want: rejected, job: func(j *model.Job) {
			j.Attempts = append([]job.Attempt{{Outcome: 99}}, j.Attempts...)
		}},
		{name: "job with the wrong agent", want: reported, job: func(j *model.Job) { j.Agent = "other" }},
		{name: "job with a future fencing token", want: rejected, job: func(j *model.Job) {
			j.Fence = 1 << 40
			j.Attempts[len(j.Attempts)-1].Fence = 1 << 40
		}},
		{name: "job with a future event index", want: rejected, job: func(j *model.Job) { j.EventIndexes = []uint64{1 << 40} }},
		{name: "job with a mismatched ID", want: rejected, job: func(j *model.Job) { j.ID = 1 << 40 }},
		{name: "job with the wrong HasLog flag", want: rejected, job: func(j *model.Job) {
			at := &j.Attempts[len(j.Attempts)-1]
			at.HasLog = !at.HasLog
		}},
		{name: "key is a blob", want: rejected, query: "UPDATE queues SET name = CAST(name AS BLOB)"},
		{name: "job in the wrong queue", want: reported, job: func(j *model.Job) { j.Queue = "other" }},
		{name: "job with an invalid priority", want: rejected, job: func(j *model.Job) { j.Priority = 1 << 40 }},
		{name: "job payload is not JSON", want: rejected, job: func(j *model.Job) { j.Payload = job.JSON("{") }},
		{name: "job with a timestamp out of range", want: reported, job: func(j *model.Job) { j.CreatedAt = 1 << 62 }},
		{name: "job with a different payload", want: reported, job: func(j *model.Job) { j.Payload = job.JSON("7") }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			path := machinetest.AlteredBackup(t, content, func(db *sql.DB) {
				query := strings.Replace(tt.query, "rowid_is_not_there", "(job, fence) = (SELECT job, fence FROM log_heads ORDER BY job LIMIT 1)", 1)
				machinetest.MustExecSQL(t, db, query)
				if tt.table != "" {
					alterDocument(t, db, tt.table, tt.change)
				}
				if tt.job != nil {
					alterJob(t, db, tt.job)
				}
			})
			checkCopyAgreesWithCheck(t, path, b.LastIndex)
			info, err := machinetest.ValidateBackup(t, path)
			got := harmless
			if err != nil {
				got = rejected
			} else if info.Anomalies.Count > 0 {
				got = reported
			}
			if got != tt.want {
				t.Fatalf("got %s (error %v, anomalies %+v), want %s", got, err, info.Anomalies, tt.want)
			}
			if err == nil && i%testenv.NormalOrLong(8, 1) == 0 { // ValidateBackup has already run one job on each backup
				restoreAndUseAlteredBackup(t, path, info)
			}
		})
	}
}

// TestNonTextKeysAreInconsistent converts the text keys of each table to blobs.
func TestNonTextKeysAreInconsistent(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := populatedHarness(t, 1)
	db, err := sql.Open("sqlite", copyDatabase(h))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	for _, table := range tables.Specs(schema.NewestSupportedVersion) {
		for column := range strings.SplitSeq(table.KeyColumns, ", ") {
			machinetest.MustExecSQL(t, db, "BEGIN")
			result, err := db.ExecContext(t.Context(), fmt.Sprintf("UPDATE %s SET %s = CAST(%[2]s AS BLOB) WHERE typeof(%[2]s) = 'text'", table.Name, column))
			if err != nil {
				t.Fatal(err)
			}
			if changed, _ := result.RowsAffected(); changed > 0 {
				if _, err := integrity.Check(t.Context(), db, h.LastIndex); err == nil || !strings.Contains(err.Error(), "is not text") {
					t.Errorf("%s.%s: got %v, want an error about the key", table.Name, column, err)
				}
			}
			machinetest.MustExecSQL(t, db, "ROLLBACK")
		}
	}
}

// alterDocument modifies the encoded document of one row in a table. It usually picks the row with
// the largest document.
func alterDocument(t *testing.T, db *sql.DB, table string, change func(map[string]any)) {
	t.Helper()
	key := map[string]string{
		"queues": "name", "settings": "name", "agents": "name", "schedules": "name", "batches": "id", "log_heads": "job", "log_chunks": "id", "jobs": "id", "type_counts": "type",
	}[table]
	var id any
	var sealed []byte
	query := fmt.Sprintf("SELECT %s, doc FROM %s ORDER BY length(doc) DESC, %[1]s DESC LIMIT 1", key, table)
	if table == "schedules" {
		query = "SELECT name, doc FROM schedules WHERE name = 'every'"
	}
	if table == "batches" {
		query = "SELECT id, doc FROM batches ORDER BY id DESC LIMIT 1"
	}
	if err := db.QueryRowContext(t.Context(), query).Scan(&id, &sealed); err != nil {
		t.Fatal(err)
	}
	doc := decodeDocumentFields(t, sealed)
	change(doc)
	b, err := msgp.AppendIntf(nil, doc)
	if err != nil {
		t.Fatal(err)
	}
	machinetest.MustExecSQL(t, db, fmt.Sprintf("UPDATE %s SET doc = ? WHERE %s = ?", table, key), record.AppendChecksum(b), id)
}

func decodeDocumentFields(t *testing.T, sealed []byte) map[string]any {
	t.Helper()
	plain, err := record.VerifyChecksum(sealed)
	if err == nil {
		plain, err = record.DecompressDoc(plain)
	}
	if err != nil {
		t.Fatal(err)
	}
	doc, _, err := msgp.ReadIntfBytes(plain)
	if err != nil {
		t.Fatal(err)
	}
	return doc.(map[string]any)
}

// alterJob modifies an active job and updates its columns to match.
func alterJob(t *testing.T, db *sql.DB, change func(*model.Job)) {
	t.Helper()
	var id int64
	var sealed []byte
	if err := db.QueryRowContext(t.Context(), "SELECT id, doc FROM jobs WHERE state IN (3, 4) ORDER BY length(doc) DESC LIMIT 1").Scan(&id, &sealed); err != nil {
		t.Fatal(err)
	}
	plain, err := record.VerifyChecksum(sealed)
	if err != nil {
		t.Fatal(err)
	}
	j, err := record.DecodeDoc[model.Job](plain)
	if err != nil {
		t.Fatal(err)
	}
	change(j)
	putJob(t, db, id, j)
}

// putJob replaces a job's row with j, including the indexed columns.
func putJob(t *testing.T, db *sql.DB, id int64, j *model.Job) {
	t.Helper()
	doc, err := j.MarshalMsg(nil)
	if err != nil {
		t.Fatal(err)
	}
	columns := record.JobColumnsSQL
	bound := make([]driver.NamedValue, strings.Count(columns, ",")+1)
	record.BindJobColumns(bound, j, record.AppendChecksum(doc))
	args := make([]any, len(bound))
	for i := range bound {
		args[i] = bound[i].Value
	}
	machinetest.MustExecSQL(t, db, "DELETE FROM jobs WHERE id = ?", id)
	machinetest.MustExecSQL(t, db, "INSERT INTO jobs ("+columns+") VALUES (?"+strings.Repeat(", ?", len(args)-1)+")", args...)
}
