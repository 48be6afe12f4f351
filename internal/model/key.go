package model

import (
	"cmp"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// Key identifies a named resource among all resources of its kind. Keys are used to store and look
// up rows.
//
// A key joins the namespace and the name with keySeparator, as in "billing~emails". In the default
// namespace, the key is just the name, as in "emails".
//
// Idempotency keys and limit keys are the only names that can contain the separator. In the default
// namespace, such a name gets a leading separator: "a~b" becomes "~a~b". Otherwise Split would
// mistake "a" for a namespace.
type Key string

const keySeparator = '~'

// KeyOf returns the key for a name in a namespace. "" is the default namespace.
func KeyOf(namespace, name string) Key {
	if namespace == "" && strings.IndexByte(name, keySeparator) < 0 {
		return Key(name)
	}
	return Key(namespace + string(keySeparator) + name)
}

// Split is the inverse of KeyOf.
func (k Key) Split() (namespace, name string) {
	if i := strings.IndexByte(string(k), keySeparator); i >= 0 {
		return string(k[:i]), string(k[i+1:])
	}
	return "", string(k)
}

// Compare orders keys by namespace and then by name. The default namespace sorts first.
func (k Key) Compare(other Key) int {
	namespace, name := k.Split()
	otherNamespace, otherName := other.Split()
	return cmp.Or(strings.Compare(namespace, otherNamespace), strings.Compare(name, otherName))
}

// KeysOf returns the keys of several names in one namespace.
func KeysOf(namespace string, names []string) []Key {
	return convertSlice(names, func(name *string) Key { return KeyOf(namespace, *name) })
}

// QueueKey returns the key of the job's queue.
func (j *Job) QueueKey() Key { return KeyOf(j.Namespace, j.Queue) }

// AgentKey returns the key of the job's current or most recent agent. The key's name is empty if
// the job was never dispatched.
func (j *Job) AgentKey() Key { return KeyOf(j.Namespace, j.Agent) }

// OwningSchedule returns the name of the schedule that submitted the job, or "" if there is none.
// It returns "" for the job of a workflow step, even if a schedule started the workflow run.
func (j *Job) OwningSchedule() string {
	if j.RunStep != nil {
		return ""
	}
	return j.Schedule
}

// ScheduleKey returns the key of the job's OwningSchedule, or "" if there is none.
func (j *Job) ScheduleKey() Key {
	if j.OwningSchedule() == "" {
		return ""
	}
	return KeyOf(j.Namespace, j.Schedule)
}

// Key returns the agent's storage key.
func (a *Agent) Key() Key { return KeyOf(a.Namespace, a.ID) }

// Key returns the schedule's storage key.
func (s *Schedule) Key() Key { return KeyOf(s.Namespace, s.Name) }

// Key returns the queue's storage key.
func (q *Queue) Key() Key { return KeyOf(q.Namespace, q.Name) }

// Key returns the storage key of a subject that has a name.
func (s *Subject) Key() Key { return s.KeyFor(s.Name) }

// KeyFor returns the key of a name in the subject's namespace.
func (s *Subject) KeyFor(name string) Key { return KeyOf(StoredNamespace(s.Namespace), name) }

// StoredNamespace returns the form of a namespace's name that rows and commands use. It is empty for
// the default namespace.
func StoredNamespace(name string) string {
	if name == job.DefaultNamespace {
		return ""
	}
	return name
}

// NamespaceName is the inverse of [StoredNamespace]. It returns the name that users see.
func NamespaceName(stored string) string { return cmp.Or(stored, job.DefaultNamespace) }
