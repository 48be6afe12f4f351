package fsm

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// setRetention says how long jobs of a queue, or of a namespace, are kept after they ended.
func (a *apply) setRetention(c *command.SetRetention) error {
	keep := c.Retention.OrNil()
	if c.Queue == "" {
		return a.keepInNamespace(keep)
	}
	key := a.named(c.Queue)
	if _, ok := a.queues.get(key); !ok && keep == nil {
		return refuse(unknownQueue(c.Queue))
	}
	q := a.queues.of(key)
	q.removed.Store(false)
	next := new(*q.info.Load())
	next.Retention = keep
	q.info.Store(next)
	a.emit(job.QueueSet, key, kept(keep))
	return nil
}

func (a *apply) keepInNamespace(keep *job.Retention) error {
	old, _ := a.namespaces.Peek(job.Key(a.namespace))
	if old == nil {
		return refuse(job.Errorf(job.Conflict, "default_namespace", "how long jobs of the namespace %s are kept is a setting of the cluster", job.DefaultNamespace).
			WithHint("change retention_completed and the like with PATCH /v1/settings"))
	}
	next := new(*old)
	next.Retention = keep
	a.namespaces.Put(job.Key(next.Name), next)
	a.emit(job.NamespaceSet, job.Key(next.Name), kept(keep)).Subject.Namespace = ""
	return nil
}

// kept says in words how long jobs are kept.
func kept(r *job.Retention) string {
	var parts []string
	for _, s := range job.States {
		if d := r.ForState(s); d != 0 {
			parts = append(parts, s.String()+" jobs are kept for "+d.String())
		}
	}
	if len(parts) == 0 {
		return "says no longer how long jobs are kept"
	}
	return strings.Join(parts, ", ")
}
