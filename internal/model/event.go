package model

import "github.com/orrery-io/orrery/api/job"

// Subject identifies the resource that an event refers to, by either name or ID. If the event is
// about the cluster settings, the subject has no name, ID or namespace. For a custom event, the
// name is the subject that the sender chose, if any.
//
//apigen:public
type Subject struct {
	// Kind is the kind of resource, or custom for a custom event.
	Kind string `json:"kind"`
	// Namespace is the resource's namespace. Omitted for cluster-wide resources.
	Namespace string `json:"namespace,omitempty"`
	// Name is the resource's name, if it has one. For a run, this is the name of its workflow. For a custom
	// event, it is the subject that the sender chose.
	Name string `json:"name,omitempty"`
	// ID is the resource's ID. Omitted for resources that are identified by name.
	ID job.ID `json:"id,omitempty"`
}

// Event is an entry in the event feed, the ordered and replayable record of changes in the cluster.
//
//apigen:public
type Event struct {
	// ID is the event's position in the feed, which is the same on every node.
	ID job.EventID `json:"id"`
	// Time is when the event occurred, according to the leader's clock.
	Time job.Time `json:"time"`
	// Type is the event type: a built-in type, such as job.completed, or a custom type.
	Type job.EventType `json:"type"`
	// Subject is the resource that the event is about.
	Subject Subject `json:"subject"`

	// Job is the ID of the job that the event is about. If the event is about a resource that created a job,
	// such as a schedule, this is the created job.
	//
	// The fields from JobType through Agent describe the same job.
	Job job.ID `json:"job,omitempty"`
	// JobType is the job's type.
	JobType string `json:"job_type,omitempty"`
	// Queue is the job's queue.
	Queue string `json:"queue,omitempty"`
	// FromQueue is the job's previous queue, if the event moved the job.
	FromQueue string `json:"from_queue,omitempty"`
	// State is the job's state after the event.
	State job.State `json:"state,omitempty,omitzero"`
	Fence job.Fence `json:"fence,omitempty"`
	// Attempt is the number of the attempt that the event is about.
	Attempt int `json:"attempt,omitempty"`
	// Agent is the agent that the attempt was dispatched to.
	Agent string `json:"agent,omitempty"`

	// Schedule is the schedule that created the job or run. Omitted for the step jobs and child runs of a
	// scheduled run.
	Schedule string `json:"schedule,omitempty"`

	// Human-readable details, such as an error message or a reason.
	Detail string `json:"detail,omitempty"`

	// Data is the data of a custom event.
	Data job.JSON `json:"data,omitempty"`
	// Run is the ID of the run whose emit step emitted the custom event.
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
			codes[job.EventType(name)] = uint8(i + 1) // there are fewer than 256 built-in types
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
