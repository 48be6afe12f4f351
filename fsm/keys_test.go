package fsm

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// submitKeys submits a job for each key from first through last, and checks how many are new.
func (ha *harness) submitKeys(first, last, wantNew int) []job.ID {
	ha.t.Helper()
	var c command.SubmitAll
	for i := first; i <= last; i++ {
		hash := sha256.Sum256(fmt.Append(nil, i))
		c.Jobs = append(c.Jobs, *idempotentSubmit(fmt.Sprint(i), string(hash[:])))
	}
	r := ha.mustApply(&c)
	if r.AffectedCount != wantNew {
		ha.t.Fatalf("keys %d to %d created %d jobs, want %d", first, last, r.AffectedCount, wantNew)
	}
	return r.Jobs
}

func (ha *harness) completeAndDelete(ids []job.ID) {
	ha.t.Helper()
	for _, id := range ids {
		ha.completeJob(id)
	}
	ha.mustApply(&command.Delete{Jobs: ids})
}

// TestKeysSurviveRecovery covers keys in buckets and among the pending changes.
func TestKeysSurviveRecovery(t *testing.T) {
	t.Parallel()
	for name, recoverFrom := range map[string]func(*testing.T, *harness) *harness{
		"restart": func(_ *testing.T, h *harness) *harness { h.reopen(); return h },
		"crash": func(t *testing.T, h *harness) *harness {
			t.Helper()
			h.flush()
			return newHarness(t, Config{Dir: h.copyDirAsAfterCrash()})
		},
		"snapshot": func(t *testing.T, h *harness) *harness {
			t.Helper()
			marker := h.markSnapshot(h.lastIndex)
			return installOverOtherKeys(t, h.copyDatabase(), marker)
		},
		"restore": func(t *testing.T, h *harness) *harness {
			t.Helper()
			return installOverOtherKeys(t, h.writeBackupFile(), SnapshotMarker{Index: h.lastIndex + 1, Term: 1, ConfigurationIndex: 1, Configuration: []byte("conf")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, Config{MaxKeyIndexBytes: 16 << 10})
			ids := h.submitKeys(1, 400, 400)
			h.flush()
			h.submitKeys(401, 410, 10)
			h.completeAndDelete(ids[9:11])

			h = recoverFrom(t, h)
			h.lastIndex, _ = h.machine.AppliedPosition()
			h.submitKeys(10, 11, 2)
			h.submitKeys(1, 410, 0)
			h.submitKeys(411, 420, 10)
			for _, key := range []string{"1", "100", "405"} {
				h.mustReject(idempotentSubmit(key, "another body"), "idempotency_key_reused")
			}
			h.verifyAndHash()
		})
	}
}

func installOverOtherKeys(t *testing.T, path string, marker SnapshotMarker) *harness {
	t.Helper()
	h := newHarness(t, Config{})
	h.submitKeys(411, 420, 10)
	if _, err := h.machine.InstallSnapshot(t.Context(), path, marker); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestNewKeysNeedNoQuery(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.submitKeys(101, 200, 100)
	h.reopen()
	before := h.machine.keyReads()
	h.submitKeys(1, 100, 100)
	if n := h.machine.keyReads() - before; n != 0 {
		t.Errorf("got %d queries, want none", n)
	}
}

func TestStateHashCoversKeysButNotTheirLayout(t *testing.T) {
	t.Parallel()
	hash := func(indexBytes int, body string) []byte {
		h := newHarness(t, Config{MaxKeyIndexBytes: indexBytes})
		h.submitKeys(1, 300, 300)
		h.mustApply(idempotentSubmit("k", body))
		return h.verifyAndHash()
	}
	want := hash(1, "a")
	if !bytes.Equal(hash(1<<20, "a"), want) {
		t.Error("the state hash depends on the memory limit")
	}
	if bytes.Equal(hash(1, "b"), want) {
		t.Error("the state hash ignores a key's body hash")
	}
}
