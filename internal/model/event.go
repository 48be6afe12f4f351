package model

import "github.com/orrery-io/orrery/api/job"

// Subject identifies the resource that an event refers to, by either name or ID. If the event is
// about the cluster settings, the subject has no name, ID or namespace. For a custom event, the
// name is the subject that the sender chose, if any.
//
//apigen:public
type Subject struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	ID        job.ID `json:"id,omitempty"`
}

// Event is an entry in the event feed, the ordered and replayable record of changes in the cluster.
//
//apigen:public
type Event struct {
	ID job.EventID `json:"id"`
	// Time is the timestamp of the event's log entry, by the leader's clock.
	Time    job.Time      `json:"time"`
	Type    job.EventType `json:"type"`
	Subject Subject       `json:"subject"`

	// Job is the ID of the job that the event is about. If the event's subject is something else,
	// such as a schedule, Job is the job that the subject created, if any. The fields from JobType
	// through Agent describe the same job.
	Job     job.ID `json:"job,omitempty"`
	JobType string `json:"job_type,omitempty"`
	Queue   string `json:"queue,omitempty"`
	// FromQueue is the job's previous queue, if the event moved the job.
	FromQueue string `json:"from_queue,omitempty"`
	// State is the job's state after the event.
	State job.State `json:"state,omitempty,omitzero"`
	Fence job.Fence `json:"fence,omitempty"`
	// Attempt is the number of the attempt that the event refers to.
	Attempt int    `json:"attempt,omitempty"`
	Agent   string `json:"agent,omitempty"`

	// Schedule is the name of the schedule that created the event's job or run. It is empty for the
	// step jobs and child runs of a scheduled run.
	Schedule string `json:"schedule,omitempty"`

	// Detail is human-readable text, such as an error message or a reason.
	Detail string `json:"detail,omitempty"`

	// Data is the JSON value that was sent with a custom event, if any.
	Data job.JSON `json:"data,omitempty"`
	// Run is the ID of the run whose "emit" step emitted a custom event.
	Run job.ID `json:"run,omitempty"`

	// Initiator is the identity whose request caused the event. If no client caused the event
	// directly, Initiator is the creator of the event's job, run or batch, if any.
	Initiator string `json:"-"`

	// Row is the job as it was after the event's log entry was applied. Row is set only if this
	// node applied the entry recently. It is nil for JobDeleted events and for events read from the
	// store. Row is never sent outside the process.
	Row *Job `json:"-"`
}

// EndsJob reports whether the event records a job's transition to a terminal state.
//
//apigen:public
func (e Event) EndsJob() bool {
	switch e.Type {
	case job.JobCompleted, job.JobFailed, job.JobTimedOut, job.JobCancelled, job.JobExpired:
		return true
	default:
		return false
	}
}

var (
	builtinEventTypeNames = job.EventTypes()
	eventTypeCodes        = func() map[job.EventType]uint8 {
		codes := make(map[job.EventType]uint8)
		for i, name := range builtinEventTypeNames {
			codes[job.EventType(name)] = uint8(i + 1) //nolint:gosec // there are fewer than 256 built-in types
		}
		return codes
	}()
)

// EventTypeCode returns the number that represents a built-in event type in stored data. It returns
// zero for a custom type.
func EventTypeCode(t job.EventType) uint8 { return eventTypeCodes[t] }

// EventTypeOfCode returns the built-in event type with the given code, if there is one.
func EventTypeOfCode(code uint8) (job.EventType, bool) {
	if code == 0 || int(code) > len(builtinEventTypeNames) {
		return "", false
	}
	return job.EventType(builtinEventTypeNames[code-1]), true
}
