package census

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Declarations stay in every node's memory, so their total size has a fixed cap, of which the agents of one identity
// get half. A declaration that does not fit is not stored, and displaces only those that are abandoned.

// obsoleteAfter is the age at which an abandoned declaration without options is deleted, even if there is room.
const obsoleteAfter = job.Day

// The reasons why a declaration does not fit.
const (
	identityFull = "the declarations of this identity's agents exceed half of the memory for declarations; serve fewer tasks or queues" + orRaiseMemory
	clusterFull  = "the memory for declarations is full; delete the types of former tasks, serve fewer tasks or queues" + orRaiseMemory

	orRaiseMemory = ", or raise --memory on all nodes"
)

// served is the declaration of a task that has agents.
type served struct {
	task
	// stored is the current row, and wanted the one that should replace it. Either may be nil.
	stored, wanted *model.Declaration
	// owner is charged for the row.
	owner *cohort
}

// fit returns the declarations to store and to delete, and reports those that do not fit. While the fleet is
// incomplete, any declaration may still have agents, so fit deletes none.
func (c *Census) fit(n *count, rows []served, isIncomplete bool) (set, remove []model.Declaration) {
	rows = c.withinShares(n, rows)

	room := c.cfg.Store.MaxDeclarationBytes()
	all := c.cfg.Store.Declarations(func(*model.Declaration) bool { return true })
	for _, d := range all {
		room -= c.bytesOf(d)
	}
	var needed int
	for i := range rows {
		needed += c.growth(&rows[i])
	}

	isFull := needed > room
	for _, d := range all {
		isObsolete := d.Options == nil && n.now.Sub(d.DeclaredAt) >= obsoleteAfter
		if !isIncomplete && (isFull || isObsolete) && c.isAbandoned(n, d) {
			remove = append(remove, *d)
			room += c.bytesOf(d)
		}
	}

	for i := range rows {
		if growth := c.growth(&rows[i]); growth > max(room, 0) {
			c.reportFull(n, &rows[i], clusterFull)
		} else {
			room -= growth
			set = append(set, *rows[i].wanted)
		}
	}
	return set, remove
}

// withinShares returns the rows that have a change which fits into the share of their owner's identity.
func (c *Census) withinShares(n *count, rows []served) []served {
	usedBy := map[string]int{}
	for i := range rows {
		usedBy[rows[i].owner.identity] += c.bytesOf(rows[i].stored)
	}

	share := c.cfg.Store.MaxDeclarationBytes() / 2
	return slices.DeleteFunc(rows, func(r served) bool {
		if r.wanted == nil {
			return true
		}
		growth := c.growth(&r)
		if growth > max(share-usedBy[r.owner.identity], 0) {
			c.reportFull(n, &r, identityFull)
			return true
		}
		usedBy[r.owner.identity] += growth
		return false
	})
}

func (c *Census) growth(r *served) int { return c.bytesOf(r.wanted) - c.bytesOf(r.stored) }

func (c *Census) bytesOf(d *model.Declaration) int {
	if d == nil {
		return 0
	}
	return c.cfg.Store.DeclarationBytes(d)
}

// reportFull reports only the first task of each cohort, because the others would crowd out every other problem.
func (c *Census) reportFull(n *count, r *served, cause string) {
	if !n.reportedFull[r.owner] {
		n.reportedFull[r.owner] = true
		c.reportIgnored(n, task{namespace: r.namespace, jobType: r.jobType}, r.owner, parsedTask{problem: cause})
	}
}

// isAbandoned reports whether a declaration has neither agents nor a queue, as when each host had a queue of its own.
func (c *Census) isAbandoned(n *count, d *model.Declaration) bool {
	if n.candidates[taskOf(d)] != nil || d.Queue == job.DefaultQueue {
		return false
	}
	_, err := c.cfg.Store.Queue(model.KeyOf(d.Namespace, d.Queue))
	return job.KindOf(err) == job.NotFound
}
