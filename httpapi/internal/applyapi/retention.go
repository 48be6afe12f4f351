package applyapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"go.yaml.in/yaml/v3"
)

// omittedRetention returns the name of a retention field, or of a state inside one, that only the stored
// definition has. It returns "" if there is none. A field without a value counts as omitted.
func omittedRetention(stored, fields *yaml.Node) string {
	// A workflow's retention is copied into each run, so changing it affects no existing run.
	if stored == nil || field(stored, "steps") != nil {
		return ""
	}

	omitted := func(n *yaml.Node) bool { return n == nil || n.Tag == nullTag && n.Value == "" }
	expand := func(n *yaml.Node) *yaml.Node {
		if isRaw(n) && !isLargeJSON(n.Value) {
			return parseJSON([]byte(n.Value))
		}
		return n
	}

	for pair := range slices.Chunk(stored.Content, 2) {
		name := pair[0].Value
		if !strings.Contains(name, "retention") {
			continue
		}

		given := field(fields, name)
		if omitted(given) {
			return name
		}
		for state := range slices.Chunk(expand(pair[1]).Content, 2) {
			if given.Tag != nullTag && omitted(field(expand(given), state[0].Value)) {
				return name + "." + state[0].Value
			}
		}
	}
	return ""
}

// retentionLevels returns the retention that the job type, the queue, the namespace and the settings
// specify for a group of jobs. The first nonzero value applies.
func retentionLevels(m *fsm.Machine, jobs *record.JobTypeCounts, state job.State) (levels [4]job.Duration) {
	if jobType := m.Type(model.KeyOf(jobs.Namespace, jobs.Type)); jobType != nil {
		levels[0] = jobType.Retention.ForState(state)
	}
	if queue, err := m.Queue(model.KeyOf(jobs.Namespace, jobs.Queue)); err == nil {
		levels[1] = queue.Retention.ForState(state)
	}
	if namespace := m.Namespace(jobs.Namespace); namespace != nil {
		levels[2] = namespace.Retention.ForState(state)
	}
	levels[3] = m.Settings().EffectiveSettings().RetentionByState[state]
	return levels
}

// checkRetentionOrder reports a problem if, between two of the changes, stored jobs would have a shorter
// retention than both before and after. The leader could delete them during that time.
func (p *plan) checkRetentionOrder() {
	for _, row := range p.cluster.Machine.Namespaces() {
		namespace := model.StoredNamespace(row.Name)
		affectsNamespace := func(c *change) bool {
			if c.kind == kindQueue || c.kind == kindType {
				return c.namespace == namespace
			}
			return c.ref == ref{kind: kindNamespace, name: row.Name}
		}
		if !slices.ContainsFunc(p.changes, affectsNamespace) {
			continue
		}

		for _, jobs := range p.cluster.Machine.JobCountsByQueueAndType(namespace) {
			for state := job.Completed; state.Terminal(); state++ {
				if jobs.CountsByState[state] <= 0 {
					continue
				}
				before := retentionLevels(p.cluster.Machine, &jobs, state)
				after := retentionLevels(p.sandbox.Machine, &jobs, state)
				if dipsWhileApplied(before, after) {
					p.problems.add("retention", fmt.Sprintf("%s jobs of %s in the queue %s could be deleted after one policy is shortened and before another overrides it; "+
						"apply the longer retention first, and the shorter one separately",
						state, ref{kindType, namespace, jobs.Type}, jobs.Queue))
					return
				}
			}
		}
	}
}

// dipsWhileApplied changes the levels in the order of their kinds, and reports whether the retention
// falls below both its old and its new value.
func dipsWhileApplied(levels, final [4]job.Duration) bool {
	floor := min(cmp.Or(levels[:]...), cmp.Or(final[:]...))
	for i := len(levels) - 1; i > 0; i-- {
		levels[i] = final[i]
		if cmp.Or(levels[:]...) < floor {
			return true
		}
	}
	return false
}
