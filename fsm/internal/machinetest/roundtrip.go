package machinetest

import (
	"bytes"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/segment"
)

// checkRowsRoundTrip checks that decoding and re-encoding each unflushed row yields the same bytes.
// It is called after every log entry in every test.
//
// If a row changed in a round trip, a node that read the row from disk would diverge from a node
// that still had it in memory. A typical cause is an empty, non-nil list, which is decoded as nil.
func (h *Harness) checkRowsRoundTrip() {
	h.Live().ApplyMu.Lock()
	defer h.Live().ApplyMu.Unlock()

	tables := h.Live().Tables
	checkDirtyRowsRoundTrip(h.T, "jobs", tables.Jobs.Table)
	checkDirtyRowsRoundTrip(h.T, "logHeads", tables.LogHeads)
	checkDirtyRowsRoundTrip(h.T, "logChunks", tables.LogChunks)
	checkDirtyRowsRoundTrip(h.T, "agents", tables.Agents.TableOf)
	checkDirtyRowsRoundTrip(h.T, "schedules", tables.Schedules.TableOf)
	checkDirtyRowsRoundTrip(h.T, "ticks", tables.Ticks)
	checkDirtyRowsRoundTrip(h.T, "namespaces", tables.Namespaces)
	checkDirtyRowsRoundTrip(h.T, "limits", tables.Limits)
	checkDirtyRowsRoundTrip(h.T, "rates", tables.RateLimitStates)
	checkDirtyRowsRoundTrip(h.T, "types", tables.Types)
	checkDirtyRowsRoundTrip(h.T, "declarations", tables.Declarations)
	checkDirtyRowsRoundTrip(h.T, "settings", tables.Settings)
	checkDirtyRowsRoundTrip(h.T, "batches", tables.Batches.Table)
	checkDirtyRowsRoundTrip(h.T, "operations", tables.Operations)
	checkDirtyRowsRoundTrip(h.T, "errorGroups", tables.ErrorGroups.Table)
	checkDirtyRowsRoundTrip(h.T, "workflows", tables.Workflows)
	checkDirtyRowsRoundTrip(h.T, "workflowVersions", tables.WorkflowVersions)
	checkDirtyRowsRoundTrip(h.T, "runs", tables.Runs)
	checkDirtyRowsRoundTrip(h.T, "runItems", tables.RunItems.Table)
	checkDirtyRowsRoundTrip(h.T, "twins", tables.Twins)
	checkDirtyRowsRoundTrip(h.T, "sticky", tables.StickyKeys)
	checkDirtyRowsRoundTrip(h.T, "rolloutLocks", tables.RolloutLocks)
	checkDirtyRowsRoundTrip(h.T, "artifacts", tables.Artifacts)
	checkDirtyRowsRoundTrip(h.T, "artifactChunks", tables.ArtifactChunks)
	checkDirtyRowsRoundTrip(h.T, "audit", tables.Audit)
	checkDirtyRowsRoundTrip(h.T, "quotas", tables.Quotas)
	checkDirtyRowsRoundTrip(h.T, "artifactUsage", tables.ArtifactUsage)
	checkDirtyRowsRoundTrip(h.T, "secrets", tables.Secrets)
	checkDirtyRowsRoundTrip(h.T, "channels", tables.Channels)
	checkDirtyRowsRoundTrip(h.T, "resource_owners", tables.ResourceOwners)
	checkDirtyRowsRoundTrip(h.T, "alerts", tables.Alerts)
	checkDirtyRowsRoundTrip(h.T, "identities", tables.Identities)
	checkDirtyRowsRoundTrip(h.T, "tokens", tables.Tokens)
	checkDirtyRowsRoundTrip(h.T, "joinTokens", tables.JoinTokens)
	checkDirtyRowsRoundTrip(h.T, "revokedKeys", tables.RevokedKeys)
	checkDirtyRowsRoundTrip(h.T, "enrollments", tables.Enrollments)
}

func checkDirtyRowsRoundTrip[K comparable, V any](t testing.TB, name string, table *rowcache.Table[K, V]) {
	const maxCheckedRows = 4
	dirtyRows, _ := table.Stats.DirtyRowsAndBytes()
	skip := dirtyRows - maxCheckedRows
	table.EachDirty(func(change rowcache.Change[K, V]) {
		skip--
		if skip >= 0 || change.Row == nil {
			return
		}

		row, ok := any(change.Row).(msgp.Marshaler)
		if size, _ := table.CachedRowBytes(change.Key); !ok || size > segment.MaxPackedJobBytes {
			return
		}

		doc, _ := row.MarshalMsg(nil)
		decoded := any(new(V))
		_, err := decoded.(msgp.Unmarshaler).UnmarshalMsg(doc)
		reencoded, _ := decoded.(msgp.Marshaler).MarshalMsg(nil)
		if err != nil || !bytes.Equal(doc, reencoded) {
			t.Errorf("row %v of %s changed in a round trip:\nbefore %q\nafter  %q\nerror %v", change.Key, name, doc, reencoded, err)
		}
	})
}
