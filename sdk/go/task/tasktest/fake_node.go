package tasktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// maxAtomicBytes is a node's limit for the body of an atomic bulk request.
const maxAtomicBytes = 4 << 20

// fakeNode is an HTTP transport that stores submissions and schedules in memory.
type fakeNode struct {
	mu        sync.Mutex
	jobs      []api.Submission // a job's ID is its index plus one
	schedules map[string]api.ScheduleDefinition
}

// RoundTrip implements http.RoundTripper.
func (n *fakeNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		defer r.Body.Close()
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	body, err := n.serve(r)
	if err != nil {
		problem := newProblem(err)
		w.WriteHeader(problem.Status)
		body = problem
	}

	if err := json.NewEncoder(w).Encode(body); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func newProblem(err error) *api.Problem {
	return &api.Problem{Status: http.StatusBadRequest, Code: "invalid_value", Detail: err.Error()}
}

func (n *fakeNode) serve(r *http.Request) (any, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	route := r.Method + " " + r.URL.Path
	name, isSchedule := strings.CutPrefix(route, "PUT /v1/schedules/")
	switch {
	case r.URL.Query().Has("dry_run"): // a dry run must not be recorded, so it gets the error below
	case isSchedule:
		return n.putSchedule(r, name)
	case route == "POST /v1/jobs":
		return n.submit(r)
	case route == "POST /v1/jobs/batch":
		return n.submitBatch(r)
	}
	return nil, fmt.Errorf("a tasktest.Recorder only records jobs and schedules; for %s, start a node with servertest.Start", route)
}

func (n *fakeNode) submit(r *http.Request) (*job.Job, error) {
	var submission api.Submission
	if err := json.NewDecoder(r.Body).Decode(&submission); err != nil {
		return nil, err
	}
	if err := validateSubmission(&submission); err != nil {
		return nil, err
	}
	return n.record(&submission), nil
}

func (n *fakeNode) submitBatch(r *http.Request) (*api.BatchResult, error) {
	atomic := r.URL.Query().Get("atomic") == "true"
	if atomic && r.ContentLength > maxAtomicBytes {
		return nil, fmt.Errorf("the jobs total %d bytes; the limit is %d, so enqueue fewer at a time", r.ContentLength, maxAtomicBytes)
	}

	var jobs []api.Submission
	if err := json.NewDecoder(r.Body).Decode(&jobs); err != nil {
		return nil, err
	}
	if len(jobs) > job.MaxBatchJobs {
		return nil, fmt.Errorf("the batch has %d jobs; the limit is %d", len(jobs), job.MaxBatchJobs)
	}

	result := new(api.BatchResult)
	for i := range jobs {
		err := validateSubmission(&jobs[i])
		switch {
		case err == nil:
			j := n.record(&jobs[i])
			result.Items = append(result.Items, api.BatchItem{Index: i, Status: http.StatusCreated, ID: j.ID, Job: j})
			result.Accepted++
		case atomic:
			n.jobs = n.jobs[:len(n.jobs)-result.Accepted] // undo the batch
			return nil, fmt.Errorf("job %d: %w", i, err)
		default:
			problem := newProblem(err)
			result.Items = append(result.Items, api.BatchItem{Index: i, Status: problem.Status, Problem: problem})
			result.Rejected++
		}
	}
	return result, nil
}

func (n *fakeNode) record(s *api.Submission) *job.Job {
	n.jobs = append(n.jobs, *s)
	return &job.Job{
		ID:    job.ID(len(n.jobs)),
		State: job.Pending,
		Spec:  &job.Spec{Type: s.Type, Queue: cmp.Or(s.Queue, job.DefaultQueue)},
	}
}

func (n *fakeNode) putSchedule(r *http.Request, name string) (any, error) {
	var schedule api.ScheduleDefinition
	if err := json.NewDecoder(r.Body).Decode(&schedule); err != nil {
		return nil, err
	}
	if err := validateSchedule(name, &schedule); err != nil {
		return nil, err
	}
	n.schedules[name] = schedule
	return map[string]string{"name": name, "state": "active"}, nil
}
