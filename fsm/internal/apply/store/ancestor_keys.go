package store

import (
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A job under an ancestor with an ordering key relies on that key: admission removes the same key from the job, and
// from its children and compensations. If the job runs again after the ancestor has passed the key on, it must
// therefore take the key itself.

// SettleOrderingKey sets the ordering key of j, an unstored copy that reopens the finished job old. j takes its
// ancestor's key if no ancestor holds it. It drops the key if one does, because that ancestor may wait for j.
func (a *Jobs) SettleOrderingKey(old, j *model.Job) {
	key, holder := a.orderingKeyFor(old, j.OrderingKey)
	if holder != nil {
		key = ""
	}
	if key == j.OrderingKey {
		return
	}

	spec := j.MutableSpec()
	spec.OrderingKey = key
	spec.FromTask &^= model.OptionOrdering
	spec.Unset &^= model.OptionOrdering // a hand-back must not change the key of a listed job
}

// AncestorAwaitingKey returns the ancestor whose ordering key would cover a rerun of j, if that ancestor still has a
// job ahead. Otherwise it returns nil. j could neither run now, nor wait behind an ancestor that may wait for it.
func (a *Jobs) AncestorAwaitingKey(j *model.Job) *model.Job {
	if _, holder := a.orderingKeyFor(j, j.OrderingKey); holder != nil && holder.JobAhead != 0 {
		return holder
	}
	return nil
}

// orderingKeyFor returns the ordering key that a rerun of j needs, which is own or else that of its nearest ordered
// ancestor. holder is the nearest ancestor in that key's list, or nil.
func (a *Jobs) orderingKeyFor(j *model.Job, own string) (key string, holder *model.Job) {
	isListed := j.OrderingKey != "" && j.KeepsKeys()
	if a.SchemaVersion < gate.OrderedChildren || !j.State.Terminal() || isListed {
		return own, nil
	}

	key = own
	parent := a.waitingJob(j, nil)
	for ancestor := parent; ancestor != nil && key == ""; ancestor = a.waitingJob(ancestor, nil) {
		key = ancestor.OrderingKey
	}
	return key, a.OrderingKeyHolder(parent, key)
}

// OrderingKeyHolder returns the nearest of j and its ancestors that is in the list of an ordering key, or nil.
// j may be nil, and key may be empty.
func (a *Jobs) OrderingKeyHolder(j *model.Job, key string) *model.Job {
	for ; j != nil && key != ""; j = a.waitingJob(j, nil) {
		if j.OrderingKey == key && j.MayHoldKeys() {
			return j
		}
	}
	return nil
}
