package model

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// LockWait is a job that waits for a lock, itself or through a descendant.
type LockWait struct {
	Job job.ID `json:"job"`
	Key Key    `json:"key"`
}

// LockCycle is a deadlock. The lock of each wait is held by the job of the next one, and the last by the first.
type LockCycle []LockWait

// Newest returns the job with the highest ID, which has probably done the least work.
func (c LockCycle) Newest() (id job.ID) {
	for _, w := range c {
		id = max(id, w.Job)
	}
	return id
}

// String names the jobs and keys of the cycle.
func (c LockCycle) String() string {
	parts := make([]string, len(c))
	for i, w := range c {
		_, name := w.Key.Split()
		parts[i] = fmt.Sprintf("job %d needs concurrency limit %s, which job %d holds", w.Job, name, c[(i+1)%len(c)].Job)
	}
	return strings.Join(parts, ", and ")
}

// ContendedLock is a lock that jobs wait for.
type ContendedLock struct {
	Key    Key    `json:"key"`
	Holder job.ID `json:"holder"`
}
