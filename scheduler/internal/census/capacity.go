package census

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Declarations stay in every node's memory, so their total size is limited. Those with agents come first, and the
// agents of one identity get at most half of the memory. Those without agents keep the rest.

// obsoleteAfter is how long an empty declaration stays without agents, if its queue does not exist. Agents
// with a queue of their own would otherwise leave rows behind until the memory is full.
const obsoleteAfter = job.Day

// The reasons why a declaration does not fit.
const (
	identityFull = "the declarations of this identity's agents exceed half of the memory for declarations" + fullRemedy
	clusterFull  = "the memory for declarations is full" + fullRemedy
	fullRemedy   = "; serve fewer tasks or queues, or raise --memory on all nodes"
)

// served is the declaration of a task that has agents.
type served struct {
	task
	row                 *model.Declaration
	bytes               int
	isStored, isChanged bool
	// owner is charged for the row.
	owner *cohort
	// weight is the size of the groups that the row belongs to. The heaviest rows are the first that do not fit.
	weight int
}

// fitServed returns the changes for the tasks that have agents, and the memory that their declarations then use.
// It reports the tasks that do not fit.
func (c *Census) fitServed(n *count, rows []served, limit int) (set, remove []model.Declaration, used int) {
	var wanted int
	for i := range rows {
		wanted += rows[i].bytes
	}
	identityLimit := c.cfg.Store.MaxDeclarationBytes() / 2
	if wanted > min(limit, identityLimit) {
		sortByWeight(rows)
	}

	usedBy, reported := map[string]int{}, map[*cohort]bool{}
	for i := range rows {
		r := &rows[i]
		var cause string
		switch {
		case usedBy[r.owner.identity]+r.bytes > identityLimit:
			cause = identityFull
		case used+r.bytes > limit:
			cause = clusterFull
		default:
			used += r.bytes
			usedBy[r.owner.identity] += r.bytes
			if r.isChanged {
				set = append(set, *r.row)
			}
			continue
		}

		if r.isStored {
			remove = append(remove, *r.row)
		}
		if !reported[r.owner] { // one task stands for the others, which would crowd out every other problem
			reported[r.owner] = true
			c.reportIgnored(n, task{namespace: r.namespace, jobType: r.jobType}, r.owner, parsedTask{problem: cause})
		}
	}
	return set, remove, used
}

// sortByWeight moves to the end the rows of large programs, and those of tasks with many queues, such as one for
// each host. The other agents of the same identity then keep their declarations.
func sortByWeight(rows []served) {
	byOwner, byType := map[*cohort]int{}, map[task]int{}
	typeOf := func(r *served) task { return task{namespace: r.namespace, jobType: r.jobType} }
	for i := range rows {
		byOwner[rows[i].owner] += rows[i].bytes
		byType[typeOf(&rows[i])] += rows[i].bytes
	}
	for i := range rows {
		r := &rows[i]
		r.weight = byOwner[r.owner]
		if r.queue != job.DefaultQueue {
			r.weight += byType[typeOf(r)]
		}
	}
	slices.SortStableFunc(rows, func(a, b served) int { return cmp.Compare(a.weight, b.weight) })
}

// fitIdle returns the declarations without agents that are obsolete, or that exceed the memory which is left. It
// first evicts those whose queue does not exist, and then those that have had no agents for longest.
func (c *Census) fitIdle(n *count, room int) (remove []model.Declaration) {
	rows := c.cfg.Store.Declarations(func(d *model.Declaration) bool { return n.candidates[taskOf(d)] == nil })
	idleSince := make(map[task]job.Time, len(rows))
	var withoutQueue, withQueue []*model.Declaration
	for _, d := range rows {
		since := cmp.Or(c.idleSince[taskOf(d)], n.now)
		idleSince[taskOf(d)] = since
		switch {
		case c.hasQueue(d):
			withQueue = append(withQueue, d)
		case d.Options == nil && n.now.Sub(since) >= obsoleteAfter:
			remove = append(remove, *d)
			continue
		default:
			withoutQueue = append(withoutQueue, d)
		}
		room -= c.cfg.Store.DeclarationBytes(d)
	}
	c.idleSince = idleSince
	if room >= 0 {
		return remove
	}

	// A new leader does not know how long a row has been idle, so the older declaration goes first.
	byAge := func(a, b *model.Declaration) int {
		return cmp.Or(cmp.Compare(idleSince[taskOf(a)], idleSince[taskOf(b)]), cmp.Compare(a.DeclaredAt, b.DeclaredAt))
	}
	slices.SortStableFunc(withoutQueue, byAge)
	slices.SortStableFunc(withQueue, byAge)
	obsolete := len(remove)
	for _, d := range slices.Concat(withoutQueue, withQueue) {
		if room >= 0 {
			break
		}
		room += c.cfg.Store.DeclarationBytes(d)
		remove = append(remove, *d)
	}
	c.cfg.Log.Warn("evicting the options of tasks without agents, because their memory is full", slog.Int("count", len(remove)-obsolete))
	return remove
}

func (c *Census) hasQueue(d *model.Declaration) bool {
	if d.Queue == job.DefaultQueue {
		return true
	}
	_, err := c.cfg.Store.Queue(model.KeyOf(d.Namespace, d.Queue))
	return job.KindOf(err) != job.NotFound
}

// fit returns the declarations to store and to delete. While the fleet is incomplete, any declaration may still have
// agents, so fit deletes none, and stores new ones only in the free memory.
func (c *Census) fit(n *count, rows []served, isIncomplete bool) (set, remove []model.Declaration) {
	limit := c.cfg.Store.MaxDeclarationBytes()
	if isIncomplete {
		rows = slices.DeleteFunc(rows, func(r served) bool { return r.isStored })
		if len(rows) == 0 {
			return nil, nil
		}
		for _, d := range c.cfg.Store.Declarations(func(*model.Declaration) bool { return true }) {
			limit -= c.cfg.Store.DeclarationBytes(d)
		}
		set, _, _ = c.fitServed(n, rows, limit)
		return set, nil
	}

	set, remove, used := c.fitServed(n, rows, limit)
	return set, append(remove, c.fitIdle(n, limit-used)...)
}
