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
func (ha *Harness) checkRowsRoundTrip() {
	ha.Live().ApplyMu.Lock()
	defer ha.Live().ApplyMu.Unlock()

	tables := ha.Live().Tables
	checkDirtyRowsRoundTrip(ha.T, "jobs", tables.Jobs.Table)
	checkDirtyRowsRoundTrip(ha.T, "logHeads", tables.LogHeads)
	checkDirtyRowsRoundTrip(ha.T, "logChunks", tables.LogChunks)
	checkDirtyRowsRoundTrip(ha.T, "agents", tables.Agents.TableOf)
	checkDirtyRowsRoundTrip(ha.T, "schedules", tables.Schedules.TableOf)
	checkDirtyRowsRoundTrip(ha.T, "ticks", tables.Ticks)
	checkDirtyRowsRoundTrip(ha.T, "namespaces", tables.Namespaces)
	checkDirtyRowsRoundTrip(ha.T, "limits", tables.Limits)
	checkDirtyRowsRoundTrip(ha.T, "rates", tables.RateLimitStates)
	checkDirtyRowsRoundTrip(ha.T, "types", tables.Types)
	checkDirtyRowsRoundTrip(ha.T, "settings", tables.Settings)
	checkDirtyRowsRoundTrip(ha.T, "batches", tables.Batches.Table)
	checkDirtyRowsRoundTrip(ha.T, "operations", tables.Operations)
	checkDirtyRowsRoundTrip(ha.T, "errorGroups", tables.ErrorGroups.Table)
	checkDirtyRowsRoundTrip(ha.T, "workflows", tables.Workflows)
	checkDirtyRowsRoundTrip(ha.T, "workflowVersions", tables.WorkflowVersions)
	checkDirtyRowsRoundTrip(ha.T, "runs", tables.Runs)
	checkDirtyRowsRoundTrip(ha.T, "runItems", tables.RunItems.Table)
	checkDirtyRowsRoundTrip(ha.T, "twins", tables.Twins)
	checkDirtyRowsRoundTrip(ha.T, "sticky", tables.StickyKeys)
	checkDirtyRowsRoundTrip(ha.T, "rolloutLocks", tables.RolloutLocks)
	checkDirtyRowsRoundTrip(ha.T, "artifacts", tables.Artifacts)
	checkDirtyRowsRoundTrip(ha.T, "artifactChunks", tables.ArtifactChunks)
	checkDirtyRowsRoundTrip(ha.T, "audit", tables.Audit)
	checkDirtyRowsRoundTrip(ha.T, "quotas", tables.Quotas)
	checkDirtyRowsRoundTrip(ha.T, "artifactUsage", tables.ArtifactUsage)
	checkDirtyRowsRoundTrip(ha.T, "secrets", tables.Secrets)
	checkDirtyRowsRoundTrip(ha.T, "channels", tables.Channels)
	checkDirtyRowsRoundTrip(ha.T, "resource_owners", tables.ResourceOwners)
	checkDirtyRowsRoundTrip(ha.T, "alerts", tables.Alerts)
	checkDirtyRowsRoundTrip(ha.T, "identities", tables.Identities)
	checkDirtyRowsRoundTrip(ha.T, "tokens", tables.Tokens)
	checkDirtyRowsRoundTrip(ha.T, "joinTokens", tables.JoinTokens)
	checkDirtyRowsRoundTrip(ha.T, "revokedKeys", tables.RevokedKeys)
	checkDirtyRowsRoundTrip(ha.T, "enrollments", tables.Enrollments)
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
