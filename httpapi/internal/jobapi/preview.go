package jobapi

import (
	"fmt"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

const payloadPreviewBytes = 120

// preview summarizes a job for a list that omits large fields.
func (h *Handler) preview(x *rest.Exchange, j *model.Job, served servedNames) api.JobPreview {
	start := j.Payload[:min(len(j.Payload), payloadPreviewBytes+1)]
	preview := api.JobPreview{Payload: textutil.Truncate(string(start), payloadPreviewBytes)}
	if len(j.PayloadBytes) > 0 {
		preview.Payload = textutil.FormatBytes(int64(len(j.PayloadBytes))) + " of binary data"
	}

	switch {
	case j.Paused != nil:
	case j.IsRollingBack():
		preview.Waiting = "rolling back its saga"
	case j.State.Waiting() && j.CleaningUp():
		preview.Waiting = "cleaning up after cancellation"
	case j.State == job.Scheduled:
		preview.Waiting = scheduledReason(j)
	case j.State == job.Pending:
		preview.Waiting = h.pendingReason(x, j, served)
	}
	return preview
}

func scheduledReason(j *model.Job) string {
	switch {
	case j.Steps.IsSuspended():
		for _, w := range j.Steps.Waits {
			if w.Retry != nil {
				return "step " + w.Step + " is " + model.DescribeWait(w, "")
			}
		}
		for _, w := range j.Steps.Waits {
			if w.Signal != "" {
				return "waiting for signal " + w.Signal
			}
		}
		if steps := model.AwaitedChildSteps(j.Steps); len(steps) > 0 {
			return model.DescribeChildWait(steps[0])
		}
		return "sleeping"
	case j.JobAhead != 0:
		return fmt.Sprintf("in line behind job %d", j.JobAhead)
	case len(j.WaitingFor) == 1:
		return fmt.Sprintf("waiting for job %d", j.WaitingFor[0])
	case len(j.WaitingFor) > 1:
		return fmt.Sprintf("waiting for %d jobs", len(j.WaitingFor))
	case j.LatestAttemptNumber() > 0:
		return fmt.Sprintf("waiting for attempt %d", j.AttemptCountAt(j.LatestAttemptNumber()+1))
	case awaitsSubmissions(j):
		return "waiting for more submissions"
	}
	return "delayed"
}

// pendingReason uses only this node's state, so that listing jobs puts no load on the scheduler.
func (h *Handler) pendingReason(x *rest.Exchange, j *model.Job, served servedNames) string {
	if q, err := h.Machine.Queue(x.NamespacedKey(j.Queue)); err == nil && q.Paused {
		return "the queue is paused"
	}
	if t := h.Machine.Type(x.NamespacedKey(j.Type)); t != nil && t.Paused {
		return "the job type is paused"
	}

	types, queues := served()
	if !job.LookupType(types, j.Type) {
		return "no agent handles the job type" + builtinhint.Suffix(j.Type)
	}
	if !queues[j.Queue] {
		return "no agent serves the queue"
	}
	return "waiting for an agent or a limit"
}

// servedNames returns the job types and queues of a namespace's connected agents.
type servedNames func() (types, queues map[string]bool)

// servedIn returns a function that reads the agents only on its first call.
func (h *Handler) servedIn(namespace string) servedNames {
	return sync.OnceValues(func() (types, queues map[string]bool) {
		types, queues = map[string]bool{}, map[string]bool{}
		for _, a := range h.Machine.Agents() {
			isConnected := a.Status == job.AgentReady || a.Status == job.AgentDraining
			if a.Namespace == namespace && isConnected {
				for _, c := range a.Capabilities {
					types[c.Type] = true
				}
				for _, queue := range a.Queues {
					queues[queue] = true
				}
			}
		}
		return types, queues
	})
}
