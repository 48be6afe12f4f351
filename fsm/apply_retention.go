package fsm

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// setRetention sets how long the finished jobs of a queue or namespace are kept.
func (a *entryApplier) setRetention(c *command.SetRetention) *job.Error {
	keep := c.Retention.OrNil()
	if c.Queue == "" {
		return a.setNamespaceRetention(keep)
	}
	key := a.namespacedKey(c.Queue)
	if _, ok := a.tables.Queues.Get(key); !ok && keep == nil {
		return errNoQueue(c.Queue)
	}
	next := new(*a.tables.Queues.EnsureQueue(key))
	next.Retention = keep
	a.tables.Queues.Put(key, next)
	a.events.emit(job.QueueSet, key, describeRetention(keep))
	return nil
}

func (a *entryApplier) setNamespaceRetention(keep *job.Retention) *job.Error {
	old := a.tables.Namespaces.Row(model.Key(a.namespace))
	if old == nil {
		return job.Errorf(job.Conflict, "default_namespace", "retention for namespace %s is controlled by the cluster settings", job.DefaultNamespace).
			WithHint("change retention_completed and the other retention settings with PATCH /v1/settings")
	}
	next := new(*old)
	next.Retention = keep
	a.tables.Namespaces.Put(model.Key(next.Name), next)
	a.events.emit(job.NamespaceSet, model.Key(next.Name), describeRetention(keep)).Subject.Namespace = ""
	return nil
}

// describeRetention returns the event detail for a change of retention policy.
func describeRetention(r *job.Retention) string {
	var parts []string
	for _, s := range job.States {
		if d := r.ForState(s); d != 0 {
			parts = append(parts, s.String()+" jobs are kept for "+d.String())
		}
	}
	if len(parts) == 0 {
		return "retention policy removed"
	}
	return strings.Join(parts, ", ")
}
