//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	orderedJobType   = "ordered"
	orderingKeyCount = 4
	// maxOrderedBacklog limits the unfinished jobs, which could otherwise grow throughout a soak.
	maxOrderedBacklog = 100
)

// submitOrdered submits bursts of jobs with an ordering key until ctx is done. It also cancels some of
// them, and retries those that have failed.
func (ha *harness) submitOrdered(ctx context.Context) {
	r := rand.New(rand.NewPCG(ha.seed, 650))
	failed := client.ListOptions{Filter: client.Filter{States: []job.State{job.Failed}, Types: []string{orderedJobType}}, Limit: 5}
	for ctxutil.Sleep(ctx, time.Duration(200+r.IntN(400))*time.Millisecond) {
		c := ha.jobWorkload.newShuffledClient(r, credentials.operator)
		if hasOrderedBacklog(ctx, c) {
			continue
		}

		key := fmt.Sprint("customer-", r.IntN(orderingKeyCount))
		for range 1 + r.IntN(4) {
			j, err := c.Submit(ctx, newOrderedSubmission(r, key))
			if err == nil && r.IntN(10) == 0 {
				_, _ = c.Jobs.Cancel(ctx, j.ID, "chaos")
			}
		}

		for j, err := range c.Jobs.List(ctx, failed) {
			if err != nil {
				break
			}
			_, _ = c.Jobs.Retry(ctx, j.ID)
		}
	}
}

func hasOrderedBacklog(ctx context.Context, c *client.Client) bool {
	unfinished := client.ListOptions{Filter: client.Filter{States: activeStates, Types: []string{orderedJobType}}, Limit: maxOrderedBacklog}
	count := 0
	for _, err := range c.Jobs.List(ctx, unfinished) {
		if err == nil {
			count++
		}
	}
	return count == maxOrderedBacklog
}

// newOrderedSubmission returns a job that later jobs would overtake if it had no ordering key. Its priority is
// above the default, because the other workloads keep all slots busy and would starve it, and with it its key.
func newOrderedSubmission(r *rand.Rand, key string) api.Submission {
	behaviors := []string{"slow", "slow", "slow", "flaky", "bad"}
	return api.Submission{
		Type:        orderedJobType,
		OrderingKey: key,
		Payload:     workPayload{Behavior: behaviors[r.IntN(len(behaviors))], SleepSteps: r.IntN(4)},
		Priority:    new(job.DefaultPriority + 1 + r.IntN(job.MaxPriority-job.DefaultPriority)),
		Delay:       time.Duration(r.IntN(3)) * 100 * time.Millisecond,
		Retry:       api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond},
		MaxAttempts: 20,
	}
}

// checkOrderedJobs checks the jobs of submitOrdered.
func (ha *harness) checkOrderedJobs(ctx context.Context, events []job.Event) {
	jobs, err := ha.listJobs(ctx, ha.nodes[0], client.Filter{Types: []string{orderedJobType}})
	if err != nil {
		ha.violations.add(31, "%v", err)
	}

	keys := map[job.ID]string{}
	for _, j := range jobs {
		keys[j.ID] = j.OrderingKey
	}
	ha.logf("%d ordered jobs with %d attempts", len(jobs), checkOrder(events, keys, ha.violations))
}

// checkOrder checks that each dispatched job is the oldest unfinished one with its ordering key
// (invariant 31). It returns the number of dispatches.
func checkOrder(events []job.Event, keys map[job.ID]string, l *violationLog) (dispatches int) {
	unfinished := map[string][]job.ID{}
	for _, ev := range events {
		key, isOrdered := keys[ev.Job]
		if !isOrdered {
			continue
		}

		position := slices.Index(unfinished[key], ev.Job)
		switch {
		case position < 0 && (ev.Type == job.JobSubmitted || ev.Type == job.JobRetried):
			unfinished[key] = append(unfinished[key], ev.Job)
		case position >= 0 && ev.EndsJob():
			unfinished[key] = slices.Delete(unfinished[key], position, position+1)
		case ev.Type == job.JobDispatched:
			dispatches++
			if position != 0 {
				l.add(31, "event %s dispatched job %d, but the unfinished jobs with the key %q are %v", ev.ID, ev.Job, key, unfinished[key])
			}
		}
	}
	return dispatches
}

func TestCheckOrder(t *testing.T) {
	event := func(typ job.EventType, id job.ID) job.Event { return job.Event{Type: typ, Job: id} }
	keys := map[job.ID]string{1: "a", 2: "a", 3: "b"}
	submissions := []job.Event{event(job.JobSubmitted, 1), event(job.JobSubmitted, 2), event(job.JobSubmitted, 3)}

	for _, tt := range []struct {
		name   string
		events []job.Event
		want   string
	}{
		{"in order", []job.Event{event(job.JobDispatched, 1), event(job.JobCompleted, 1), event(job.JobDispatched, 2)}, ""},
		{"another key", []job.Event{event(job.JobDispatched, 3)}, ""},
		{"after a cancellation", []job.Event{event(job.JobCancelled, 1), event(job.JobDispatched, 2)}, ""},
		{"concurrently", []job.Event{event(job.JobDispatched, 1), event(job.JobDispatched, 2)}, "31"},
		{"during a backoff", []job.Event{event(job.JobDispatched, 1), event(job.JobRetrying, 1), event(job.JobDispatched, 2)}, "31"},
		{"retry goes to the back", []job.Event{event(job.JobFailed, 1), event(job.JobRetried, 1), event(job.JobDispatched, 2)}, ""},
		{"retry keeps its place", []job.Event{event(job.JobFailed, 1), event(job.JobRetried, 1), event(job.JobDispatched, 1)}, "31"},
	} {
		got := violatedInvariants(func(l *violationLog) { checkOrder(slices.Concat(submissions, tt.events), keys, l) })
		if got != tt.want {
			t.Errorf("%s: got violations %q, want %q", tt.name, got, tt.want)
		}
	}
}
