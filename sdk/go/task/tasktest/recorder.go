package tasktest

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// Recorder holds the jobs and schedules of one test. It is safe for concurrent use, and works inside
// a testing/synctest bubble.
type Recorder struct {
	// Client records submissions and schedules. Its other requests return an error.
	Client *client.Client

	t    testing.TB
	node *fakeNode
}

// NewRecorder returns an empty recorder. It opens no network connection and needs no cleanup.
func NewRecorder(t testing.TB) *Recorder {
	t.Helper()
	node := &fakeNode{schedules: make(map[string]api.ScheduleDefinition)}
	c, err := client.New(client.Config{
		Addr:              client.DefaultAddr,
		HTTP:              &http.Client{Transport: node},
		IgnoreEnvironment: true,
	})
	if err != nil {
		t.Fatalf("tasktest: %v", err)
	}
	return &Recorder{Client: c, t: t, node: node}
}

// Submissions returns the jobs of all types, in order. A JSON payload is a json.RawMessage.
func (r *Recorder) Submissions() []api.Submission {
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	return slices.Clone(r.node.jobs)
}

// Job is a recorded job.
type Job[In any] struct {
	// ID is the ID that the caller received. The first is 1.
	ID job.ID
	// Args is the payload as a handler would receive it.
	Args In
	// Options holds the task's defaults and the caller's overrides, but not the cluster's defaults.
	Options api.Submission
}

// Enqueued returns the task's jobs in order, including those that were submitted by name. It fails the
// test if a payload cannot be decoded.
func Enqueued[In, Out any](r *Recorder, definition task.Definition[In, Out]) []Job[In] {
	r.t.Helper()
	var jobs []Job[In]
	for i, s := range r.Submissions() {
		if s.Type == definition.Type {
			jobs = append(jobs, Job[In]{ID: job.ID(i + 1), Args: decodeArgs[In](r.t, &s), Options: s})
		}
	}
	return jobs
}

// Schedule is a recorded schedule.
type Schedule[In any] struct {
	Name string
	// Args is the payload as a handler would receive it.
	Args    In
	Options api.ScheduleDefinition
}

// Scheduled returns the latest version of each of the task's schedules, sorted by name. It fails the test
// if a payload cannot be decoded.
func Scheduled[In, Out any](r *Recorder, definition task.Definition[In, Out]) []Schedule[In] {
	r.t.Helper()
	r.node.mu.Lock()
	defer r.node.mu.Unlock()

	var schedules []Schedule[In]
	for _, name := range slices.Sorted(maps.Keys(r.node.schedules)) {
		if s := r.node.schedules[name]; s.Template.Type == definition.Type {
			schedules = append(schedules, Schedule[In]{
				Name:    name,
				Args:    decodeArgs[In](r.t, (*api.Submission)(&s.Template)),
				Options: s,
			})
		}
	}
	return schedules
}

func decodeArgs[In any](t testing.TB, submission *api.Submission) (args In) {
	t.Helper()
	text, _ := submission.Payload.(json.RawMessage)
	raw, wantsBytes := any(&args).(*[]byte)
	switch {
	case wantsBytes:
		*raw = slices.Concat(submission.PayloadBytes, []byte(text)) // at most one is set
	case len(submission.PayloadBytes) > 0:
		t.Fatalf("tasktest: the payload of %s is raw bytes, but the task expects JSON", submission.Type)
	case len(text) > 0:
		if err := jsonvalue.Decode(text, &args); err != nil {
			t.Fatalf("tasktest: decode the payload of %s: %v", submission.Type, err)
		}
	}
	return args
}
