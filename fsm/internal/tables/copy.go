package tables

// CopyConfiguration returns a Set with the declarative resources of s, and the rows that decide
// whether those can be changed or deleted. Rows are immutable, so the sets share them. The copy reads
// uncached rows from the same database, and must never be flushed.
func (s *Set) CopyConfiguration(cfg Config) *Set {
	copied := newSet(s.Jobs.db, cfg)
	copyRows(copied.Namespaces, s.Namespaces)
	copyRows(copied.Quotas, s.Quotas)
	copyRows(copied.Settings, s.Settings)
	copyRows(copied.Identities, s.Identities)
	copyRows(copied.Types, s.Types)
	copyRows(copied.Declarations, s.Declarations)
	copyRows(copied.Limits, s.Limits)
	copyRows(copied.Schedules.TableOf, s.Schedules.TableOf)
	copyRows(copied.Workflows, s.Workflows)
	copyRows(copied.WorkflowVersions, s.WorkflowVersions)
	copyRows(copied.Channels, s.Channels)
	copyRows(copied.Alerts, s.Alerts)
	copyRows(copied.ResourceOwners, s.ResourceOwners)
	copyRows(copied.Secrets, s.Secrets)
	copyRows(copied.Agents.TableOf, s.Agents.TableOf)
	copyRows(copied.Twins, s.Twins)
	copyRows(copied.Enrollments, s.Enrollments)
	copyRows(copied.JoinTokens, s.JoinTokens)
	copyRows(copied.ArtifactUsage, s.ArtifactUsage)

	for _, q := range s.Queues.All() {
		copied.Queues.addRow(q)
	}
	return copied
}

func copyRows[V any](to, from Named[V]) { from.Each(to.Put) }
