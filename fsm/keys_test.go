package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

// submitKeys submits a job for each key from first through last, and checks how many are new.
func submitKeys(ha *machinetest.Harness, first, last, wantNew int) []job.ID {
	ha.T.Helper()
	var c command.SubmitAll
	for i := first; i <= last; i++ {
		hash := sha256.Sum256(fmt.Append(nil, i))
		c.Jobs = append(c.Jobs, *machinetest.IdempotentSubmit(fmt.Sprint(i), string(hash[:])))
	}
	r := ha.MustApply(&c)
	if r.AffectedCount != wantNew {
		ha.T.Fatalf("keys %d to %d created %d jobs, want %d", first, last, r.AffectedCount, wantNew)
	}
	return r.Jobs
}

// TestKeysSurviveRecovery covers keys in buckets and among the pending changes.
func TestKeysSurviveRecovery(t *testing.T) {
	t.Parallel()
	for name, recoverFrom := range map[string]func(*testing.T, *machinetest.Harness) *machinetest.Harness{
		"restart": func(_ *testing.T, h *machinetest.Harness) *machinetest.Harness { h.Reopen(); return h },
		"crash": func(t *testing.T, h *machinetest.Harness) *machinetest.Harness {
			t.Helper()
			h.Flush()
			return machinetest.New(t, fsm.Config{Dir: copyDirAsAfterCrash(h)})
		},
		"snapshot": func(t *testing.T, h *machinetest.Harness) *machinetest.Harness {
			t.Helper()
			marker := markSnapshot(h, h.LastIndex)
			return installOverOtherKeys(t, copyDatabase(h), marker)
		},
		"restore": func(t *testing.T, h *machinetest.Harness) *machinetest.Harness {
			t.Helper()
			return installOverOtherKeys(t, h.WriteBackupFile(), fsm.SnapshotMarker{Index: h.LastIndex + 1, Term: 1, ConfigurationIndex: 1, Configuration: []byte("conf")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := machinetest.New(t, fsm.Config{MaxKeyIndexBytes: 16 << 10})
			ids := submitKeys(h, 1, 400, 400)
			h.Flush()
			submitKeys(h, 401, 410, 10)
			h.CompleteAndDelete(ids[9:11])

			h = recoverFrom(t, h)
			h.LastIndex, _ = h.Machine.AppliedPosition()
			submitKeys(h, 10, 11, 2)
			submitKeys(h, 1, 410, 0)
			submitKeys(h, 411, 420, 10)
			for _, key := range []string{"1", "100", "405"} {
				h.MustReject(machinetest.IdempotentSubmit(key, "another body"), "idempotency_key_reused")
			}
			h.VerifyAndHash()
		})
	}
}

func installOverOtherKeys(t *testing.T, path string, marker fsm.SnapshotMarker) *machinetest.Harness {
	t.Helper()
	h := machinetest.New(t, fsm.Config{})
	submitKeys(h, 411, 420, 10)
	if _, err := h.Machine.InstallSnapshot(t.Context(), path, marker); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestNewKeysNeedNoQuery(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	submitKeys(h, 101, 200, 100)
	h.Reopen()
	before := h.Machine.KeyReads()
	submitKeys(h, 1, 100, 100)
	if n := h.Machine.KeyReads() - before; n != 0 {
		t.Errorf("got %d queries, want none", n)
	}
}

func TestStateHashCoversKeysButNotTheirLayout(t *testing.T) {
	t.Parallel()
	hash := func(indexBytes int, body string) []byte {
		h := machinetest.New(t, fsm.Config{MaxKeyIndexBytes: indexBytes})
		submitKeys(h, 1, 300, 300)
		h.MustApply(machinetest.IdempotentSubmit("k", body))
		return h.VerifyAndHash()
	}
	want := hash(1, "a")
	if !bytes.Equal(hash(1<<20, "a"), want) {
		t.Error("the state hash depends on the memory limit")
	}
	if bytes.Equal(hash(1, "b"), want) {
		t.Error("the state hash ignores a key's body hash")
	}
}
