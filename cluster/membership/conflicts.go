package membership

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

const (
	// conflictTTL is how long a conflict is still reported after it was last seen. The TTL is
	// longer than the interval at which gossip retries an address, so an ongoing conflict does not
	// expire between retries.
	conflictTTL = 2 * time.Minute
	// maxConflicts is the maximum number of conflicts that a node reports at a time.
	maxConflicts = 16
)

// ConflictTracker holds recent evidence of misconfigured nodes. A node is misconfigured in any of these
// cases:
//   - It has this cluster's key but belongs to another cluster.
//   - It uses another member's ID.
//   - It claims to be a member, but the leader has no record of it.
//
// A ConflictTracker is safe for concurrent use.
type ConflictTracker struct {
	log           *slog.Logger
	sawOlderClone atomic.Bool
	permanent     atomic.Pointer[string] // see RecordPermanent

	mu                    sync.Mutex
	lastSeenByDescription map[string]time.Time
}

// NewConflictTracker returns an empty ConflictTracker, which writes each new conflict to log.
func NewConflictTracker(log *slog.Logger) *ConflictTracker {
	return &ConflictTracker{log: log, lastSeenByDescription: map[string]time.Time{}}
}

// RecordForeignNode records contact with a node of another cluster.
func (c *ConflictTracker) RecordForeignNode(node, address, cluster string) {
	c.add("node " + node + " at " + address + " has the same cluster key but belongs to another cluster (" + cluster + "), with different jobs; " +
		"if you want only one cluster, stop the nodes of the unwanted cluster, move their data directories aside and start them with --join and without --bootstrap-expect " +
		"(if the cluster that you keep has lost its majority or reports second_cluster, first stop it and run `orrery cluster recover` on its most recent node); " +
		"otherwise correct --join and give each cluster its own key")
}

// RecordDuplicateID records that the processes at two addresses use the same node ID.
func (c *ConflictTracker) RecordDuplicateID(node, address, other string) {
	// The addresses are sorted, so that the description is the same whichever process is seen first.
	c.add("duplicate node ID " + node + " at " + min(address, other) + " and " + max(address, other) + ": one data directory is a copy of the other; " +
		"one of the processes may exit by itself; if both keep running, check whether the copy has accepted any jobs of its own (`orrery job ls`), then stop the copy and move its data directory aside")
}

// RecordUnknownMember records that a node claims to be a member although the leader has no record
// of it. It returns a description of the conflict.
func (c *ConflictTracker) RecordUnknownMember(node, address string) string {
	description := "node " + node + " at " + address + " has data of this cluster, but the leader has no record of it. " +
		"If " + node + " was removed or replaced, stop it. Otherwise, a node was started from an old copy of its data directory, and the cluster has split into two groups. " +
		"Either the leader or " + node + " may be in the copy's group, so find out which node was started from a copy. " +
		"Then: (1) Take a backup from each group that has a leader. (2) Stop the copy and the nodes that joined it, and move their data directories aside. " +
		"(3) If the nodes that are still running have no leader, stop them too and run `orrery cluster recover` on the one with the most recent data; " + remedy.CompareCopiesAdvice
	c.add(description)
	return description
}

// RecordClone records direct contact with another process that has this node's ID. The "older"
// parameter is true if the other process started before this process.
func (c *ConflictTracker) RecordClone(node, address, other string, older bool) {
	c.RecordDuplicateID(node, address, other)
	if older {
		c.sawOlderClone.Store(true)
	}
}

// RecordPermanent records a conflict that does not expire. Only the first call has an effect.
func (c *ConflictTracker) RecordPermanent(description string) {
	if c.permanent.CompareAndSwap(nil, &description) {
		c.log.Error("cluster conflict", obs.Reason(description))
	}
}

// HasOlderClone reports whether this node has had contact with an older process that has its ID.
func (c *ConflictTracker) HasOlderClone() bool { return c.sawOlderClone.Load() }

// add records a conflict and logs it if it is new. If the conflict is already known, add only renews
// its TTL. A new conflict is dropped while maxConflicts others are being reported.
func (c *ConflictTracker) add(description string) {
	c.mu.Lock()
	c.expire()
	_, known := c.lastSeenByDescription[description]
	fits := known || len(c.lastSeenByDescription) < maxConflicts
	if fits {
		c.lastSeenByDescription[description] = time.Now()
	}
	c.mu.Unlock()

	if fits && !known {
		c.log.Error("cluster conflict", obs.Reason(description))
	}
}

// List returns a list with one description for each current conflict. Each description
// includes advice on resolving the conflict.
func (c *ConflictTracker) List() []string {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.expire()
	descriptions := slices.Sorted(maps.Keys(c.lastSeenByDescription))
	for i, description := range descriptions {
		age := time.Since(c.lastSeenByDescription[description]).Round(time.Second)
		descriptions[i] = fmt.Sprintf("%s (last seen %s ago; this report expires after %s)", description, age, conflictTTL)
	}

	if description := c.permanent.Load(); description != nil {
		descriptions = slices.Insert(descriptions, 0, *description)
	}
	return descriptions
}

func (c *ConflictTracker) expire() {
	maps.DeleteFunc(c.lastSeenByDescription, func(_ string, at time.Time) bool { return time.Since(at) > conflictTTL })
}
