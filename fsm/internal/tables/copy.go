package tables

import (
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
)

// CopyConfiguration returns a Set with the declarative resources of s, and the rows that decide
// whether those can be changed or deleted. Rows are immutable, so the sets share them. The copy reads
// uncached rows from the same database, and must never be flushed.
func (s *Set) CopyConfiguration(cfg Config) *Set {
	c := newSet(s.Jobs.db, cfg)
	copyRows(c.Namespaces, s.Namespaces)
	copyRows(c.Quotas, s.Quotas)
	copyRows(c.Settings, s.Settings)
	copyRows(c.Identities, s.Identities)
	copyRows(c.Types, s.Types)
	copyRows(c.Limits, s.Limits)
	copyRows(c.Schedules.TableOf, s.Schedules.TableOf)
	copyRows(c.Workflows, s.Workflows)
	copyRows(c.WorkflowVersions, s.WorkflowVersions)
	copyRows(c.Channels, s.Channels)
	copyRows(c.Alerts, s.Alerts)
	copyRows(c.ResourceOwners, s.ResourceOwners)
	copyRows(c.Secrets, s.Secrets)
	copyRows(c.Agents.TableOf, s.Agents.TableOf)
	copyRows(c.Twins, s.Twins)
	copyRows(c.Enrollments, s.Enrollments)
	copyRows(c.JoinTokens, s.JoinTokens)
	copyRows(c.ArtifactUsage, s.ArtifactUsage)
	for _, q := range s.Queues.All() {
		c.Queues.addRow(q)
	}
	return c
}

func copyRows[V any](to, from *rowcache.Table[model.Key, V]) { from.Each(to.Put) }
