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
	s := ha.Live().Tables
	checkDirtyRowsRoundTrip(ha.T, "jobs", s.Jobs.Table)
	checkDirtyRowsRoundTrip(ha.T, "logHeads", s.LogHeads)
	checkDirtyRowsRoundTrip(ha.T, "logChunks", s.LogChunks)
	checkDirtyRowsRoundTrip(ha.T, "agents", s.Agents.TableOf)
	checkDirtyRowsRoundTrip(ha.T, "schedules", s.Schedules.TableOf)
	checkDirtyRowsRoundTrip(ha.T, "ticks", s.Ticks)
	checkDirtyRowsRoundTrip(ha.T, "namespaces", s.Namespaces)
	checkDirtyRowsRoundTrip(ha.T, "limits", s.Limits)
	checkDirtyRowsRoundTrip(ha.T, "rates", s.RateLimitStates)
	checkDirtyRowsRoundTrip(ha.T, "types", s.Types)
	checkDirtyRowsRoundTrip(ha.T, "settings", s.Settings)
	checkDirtyRowsRoundTrip(ha.T, "batches", s.Batches.Table)
	checkDirtyRowsRoundTrip(ha.T, "operations", s.Operations)
	checkDirtyRowsRoundTrip(ha.T, "errorGroups", s.ErrorGroups.Table)
	checkDirtyRowsRoundTrip(ha.T, "workflows", s.Workflows)
	checkDirtyRowsRoundTrip(ha.T, "workflowVersions", s.WorkflowVersions)
	checkDirtyRowsRoundTrip(ha.T, "runs", s.Runs)
	checkDirtyRowsRoundTrip(ha.T, "runItems", s.RunItems.Table)
	checkDirtyRowsRoundTrip(ha.T, "twins", s.Twins)
	checkDirtyRowsRoundTrip(ha.T, "sticky", s.StickyKeys)
	checkDirtyRowsRoundTrip(ha.T, "rolloutLocks", s.RolloutLocks)
	checkDirtyRowsRoundTrip(ha.T, "artifacts", s.Artifacts)
	checkDirtyRowsRoundTrip(ha.T, "artifactChunks", s.ArtifactChunks)
	checkDirtyRowsRoundTrip(ha.T, "audit", s.Audit)
	checkDirtyRowsRoundTrip(ha.T, "quotas", s.Quotas)
	checkDirtyRowsRoundTrip(ha.T, "artifactUsage", s.ArtifactUsage)
	checkDirtyRowsRoundTrip(ha.T, "secrets", s.Secrets)
	checkDirtyRowsRoundTrip(ha.T, "channels", s.Channels)
	checkDirtyRowsRoundTrip(ha.T, "resource_owners", s.ResourceOwners)
	checkDirtyRowsRoundTrip(ha.T, "alerts", s.Alerts)
	checkDirtyRowsRoundTrip(ha.T, "identities", s.Identities)
	checkDirtyRowsRoundTrip(ha.T, "tokens", s.Tokens)
	checkDirtyRowsRoundTrip(ha.T, "joinTokens", s.JoinTokens)
	checkDirtyRowsRoundTrip(ha.T, "revokedKeys", s.RevokedKeys)
	checkDirtyRowsRoundTrip(ha.T, "enrollments", s.Enrollments)
}

func checkDirtyRowsRoundTrip[K comparable, V any](t testing.TB, name string, table *rowcache.Table[K, V]) {
	skip, _ := table.Stats.DirtyRowsAndBytes()
	skip -= 4
	table.EachDirty(func(c rowcache.Change[K, V]) {
		skip--
		if skip >= 0 || c.Row == nil {
			return
		}
		row, ok := any(c.Row).(msgp.Marshaler)
		if size, _ := table.CachedRowBytes(c.Key); !ok || size > segment.MaxPackedJobBytes {
			return
		}
		doc, _ := row.MarshalMsg(nil)
		again := any(new(V))
		_, err := again.(msgp.Unmarshaler).UnmarshalMsg(doc)
		if read, _ := again.(msgp.Marshaler).MarshalMsg(nil); err != nil || !bytes.Equal(doc, read) {
			t.Errorf("row %v of %s changed in a round trip:\nbefore %q\nafter  %q\nerror %v", c.Key, name, doc, read, err)
		}
	})
}
