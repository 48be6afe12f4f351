package agent

import (
	"fmt"
	"time"
)

// MarkRemote declares that the handler of a type or pattern starts work that can outlive the agent, until the
// job's timeout. The handler itself must apply defaultTimeout to a job without one.
//
// If such an attempt is lost, it counts toward the job's maximum number of attempts, and the job is held as if
// the handler had returned [MayStillRun]. The agent receives no more jobs than it has slots.
//
// MarkRemote panics after Run or Close, if the type has no handler yet, or if defaultTimeout is not positive.
func (a *Agent) MarkRemote(jobType string, defaultTimeout time.Duration) {
	a.setUp("MarkRemote", func() {
		if a.handlers[jobType] == nil || defaultTimeout <= 0 {
			panic(fmt.Sprintf("agent: MarkRemote(%q, %s) needs a registered handler and a positive timeout", jobType, defaultTimeout))
		}
		a.remoteTimeouts[jobType] = defaultTimeout
	})
}
