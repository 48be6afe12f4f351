package fsm_test

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// A probe is a piece of stored data. Long runs of random bytes survive compression,
// so a probe can be found in a segment too.
type probe [12]byte

// probes maps each probe to a description of its source.
type probes map[probe]string

// add adds probes from all over data, because SQLite splits a large value across pages.
func (p probes) add(source string, data []byte) {
	for ; len(data) >= len(probe{}); data = data[min(len(data), 40):] {
		p[probe(data)] = source
	}
}

// countIn returns the number of probes of each source that occur in a file.
func (p probes) countIn(t *testing.T, path string) map[string]int {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	counts := map[string]int{}
	for ; len(data) >= len(probe{}); data = data[1:] {
		if source, found := p[probe(data)]; found {
			counts[source]++
		}
	}
	return counts
}

func TestBackupHasNoTraceOfDeletedJobs(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		jobs, size int
		completes  bool
	}{
		{name: "small rows", jobs: 400, size: 100},
		{name: "rows with overflow pages", jobs: 40, size: 5000},
		{name: "large rows", jobs: 12, size: 150_000, completes: true},
		{name: "segments", jobs: 200, size: 1000, completes: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h, deleted := machinetest.New(t, fsm.Config{}), probes{}
			stream := rand.NewChaCha8([32]byte{})
			random := func(size int) []byte {
				data := make([]byte, size/2+rand.New(stream).IntN(size/2))
				_, _ = stream.Read(data)
				return data
			}

			var all, doomed []job.ID
			finishes := map[job.ID]*command.FinishAttempt{}
			for i := range tc.jobs {
				payload, result := random(tc.size), random(tc.size)
				log, metadata, correlationID := hex.EncodeToString(random(min(tc.size, 4000))), hex.EncodeToString(random(40)), hex.EncodeToString(random(40))
				id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) {
					s.Payload = nil
					s.PayloadBytes = payload
					s.Metadata = job.Labels{{Key: "customer", Value: metadata}}
					s.CorrelationID = correlationID
				})).Job
				h.MustApply(&command.AppendLog{Job: id, Fence: h.Dispatch(id), Lines: []job.LogLine{{Seq: 1, Time: 1000, Text: log}}})
				var output model.OutputBatch
				output.Append(model.OutputValue{Data: fmt.Appendf(nil, `"%x"`, random(min(tc.size, 4000)))})
				h.MustApply(&command.AppendOutput{Job: id, Fence: h.Job(id).Fence, Batches: []model.OutputBatch{output}})
				all = append(all, id)
				finishes[id] = &command.FinishAttempt{
					Job:           id,
					Fence:         h.Job(id).Fence,
					Outcome:       job.OutcomeCompleted,
					NextState:     job.Completed,
					HandlerResult: job.HandlerResult{ResultBytes: result},
				}

				if i%2 == 0 {
					doomed = append(doomed, id)
					deleted.add("payload", payload)
					deleted.add("result", result)
					deleted.add("log", []byte(log))
					deleted.add("output", output.Values)
					deleted.add("metadata", []byte(metadata))
					deleted.add("correlation ID", []byte(correlationID))
				}
			}
			h.Flush()

			// The rows change their size, so SQLite moves them between pages.
			for _, id := range all {
				if !tc.completes {
					finishes[id] = &command.FinishAttempt{
						Job:       id,
						Fence:     h.Job(id).Fence,
						Outcome:   job.OutcomeFailed,
						NextState: job.Failed,
						Error:     &job.Failure{Message: fmt.Sprintf("%060d", id)},
					}
				}
				h.MustApply(finishes[id])
			}
			h.Flush()

			if tc.name == "segments" {
				var terms []byte
				if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT words FROM segments").Scan(&terms); err != nil {
					t.Fatal(err)
				}
				deleted.add("search terms", terms) // each probe spans the terms of two jobs
			}
			before := deleted.countIn(t, h.WriteBackupFile())
			findsContent := before["payload"] > 0 && before["result"] > 0
			if before["correlation ID"]+before["search terms"] == 0 || tc.completes && !findsContent {
				t.Fatalf("the probes do not find the data of existing jobs: %v", before)
			}

			h.MustApply(&command.Delete{Jobs: doomed})
			for kind, path := range writeEveryKindOfBackup(t, h) {
				if left := deleted.countIn(t, path); len(left) > 0 {
					t.Errorf("the %s backup has traces of deleted jobs: %v", kind, left)
				}
				if _, err := backupfile.Verify(t.Context(), path); err != nil {
					t.Errorf("the %s backup is damaged: %v", kind, err)
				}
			}
		})
	}
}

// writeEveryKindOfBackup returns the paths of the backups, after decompressing them.
func writeEveryKindOfBackup(t *testing.T, h *machinetest.Harness) map[string]string {
	ctx, compressed, fromWriter := t.Context(), filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "backup")
	if _, err := h.Machine.CompressedBackup(ctx, compressed, time.Now(), "v9"); err != nil {
		t.Fatal(err)
	}
	if err := h.Machine.BackupFromWriter(ctx, fromWriter, time.Now(), "v9"); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{compressed, fromWriter} {
		if err := backupfile.Decompress(ctx, path, func(int64) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	return map[string]string{"plain": h.WriteBackupFile(), "compressed": compressed, "emergency": fromWriter}
}
