package scheduler

import "github.com/orrery-io/orrery/internal/model"

// queueWeight returns the weight that is declared for a queue, or 1. It allocates, so callers keep
// the result until setDeclaredLimits is called.
func (li *limiters) queueWeight(queue model.Key) int {
	if l := li.declaredLimits.find(queueLimitKey(queue)); l != nil {
		return max(1, l.Weight)
	}
	return 1
}

// queueLimitKey returns the key of a queue's limit.
func queueLimitKey(queue model.Key) model.Key {
	namespace, name := queue.Split()
	return model.KeyOf(namespace, "queue:"+name)
}
