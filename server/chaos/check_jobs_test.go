//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// allWorkFinishTimeout is how long jobs and runs may take to finish after the last fault is healed.
const allWorkFinishTimeout = 3 * time.Minute

// activeStates are the states of unfinished jobs.
var activeStates = []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}

// waitForJobs waits until the jobs have finished, and returns how long it waited.
func (ha *harness) waitForJobs(ctx context.Context) time.Duration {
	start := time.Now()
	var left []*job.Job
	limited, cancel := context.WithTimeout(ctx, allWorkFinishTimeout)
	defer cancel()
	for time.Since(start) < allWorkFinishTimeout && ctx.Err() == nil {
		var err error
		left, err = ha.listJobs(limited, ha.nodes[0], client.Filter{Types: []string{"work", tickJobType, "exec", concurrencyLimitedType, rateLimitedType, orderedJobType, outputJobType, valuesJobType}, States: activeStates})
		if err == nil && len(left) == 0 {
			return time.Since(start)
		}
		ctxutil.Sleep(ctx, 200*time.Millisecond)
	}
	for _, j := range left {
		ha.violations.add(2, "job %d (%s) is still %s after %s", j.ID, j.Metadata, j.State, allWorkFinishTimeout)
	}
	if len(left) == 0 && ctx.Err() == nil {
		ha.violations.add(2, "could not list the jobs within %s", allWorkFinishTimeout)
	}
	return time.Since(start)
}

// listJobs lists the jobs on node n with linearizable reads, bypassing the proxies.
func (ha *harness) listJobs(ctx context.Context, n *node, f client.Filter) ([]*job.Job, error) {
	c := newClient(client.Config{Addr: n.httpAddr})
	var out []*job.Job
	for j, err := range c.Jobs.List(ctx, client.ListOptions{Filter: f, Linearizable: true, PageSize: 500}) {
		if err != nil {
			return nil, fmt.Errorf("list jobs on %s: %w", n.name, err)
		}
		out = append(out, j)
	}
	return out, nil
}

// submissionOutcomes holds the outcome of each submission, by token.
type submissionOutcomes struct {
	ackedIDsByToken      map[string]job.ID
	unknownOutcomeTokens map[string]bool
}

// checkAckedJobsExist checks that a node has every acknowledged job exactly once, and no job that
// was never submitted (invariant 1).
func checkAckedJobsExist(node string, s submissionOutcomes, jobs []*job.Job, l *violationLog) {
	has := map[string][]job.ID{}
	for _, j := range jobs {
		token := submissionTokenOf(j)
		has[token] = append(has[token], j.ID)
	}
	for token, id := range s.ackedIDsByToken {
		switch ids := has[token]; {
		case len(ids) == 0:
			l.add(1, "%s is missing acknowledged job %d (%s)", node, id, token)
		case len(ids) > 1:
			l.add(1, "%s has jobs %v for a single submission (%s), which was acknowledged as job %d", node, ids, token, id)
		case ids[0] != id:
			l.add(1, "%s has job %d for submission %s, which was acknowledged as job %d", node, ids[0], token, id)
		}
	}
	for token := range s.unknownOutcomeTokens {
		if ids := has[token]; len(ids) > 1 {
			l.add(1, "%s has jobs %v for a single submission with an unknown outcome (%s)", node, ids, token)
		}
	}
	for token, ids := range has {
		if _, ok := s.ackedIDsByToken[token]; !ok && !s.unknownOutcomeTokens[token] {
			l.add(1, "%s has job %d, which was never submitted", node, ids[0])
		}
	}
}

func submissionTokenOf(j *job.Job) string {
	for _, l := range j.Metadata {
		if l.Key == "token" {
			return l.Value
		}
	}
	return ""
}

// checkSameJobRows checks that nodes a and b have identical job rows (invariant 4).
func checkSameJobRows(a, b string, x, y []*job.Job, l *violationLog) {
	rows := map[job.ID]string{}
	for _, j := range x {
		rows[j.ID] = jobJSON(j)
	}
	for _, j := range y {
		if text := jobJSON(j); rows[j.ID] != text {
			l.add(4, "job %d differs: %s has %s, but %s has %s", j.ID, a, rows[j.ID], b, text)
		}
		delete(rows, j.ID)
	}
	for id := range rows {
		l.add(4, "job %d exists on %s but not on %s", id, a, b)
	}
}

func jobJSON(j *job.Job) string {
	text, err := json.Marshal(j)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// checkResults checks that the result of each completed job came from its last attempt. The "res"
// parameter maps each job ID to the fencing tokens that the fencedResource accepted for that job.
func checkResults(jobs []*job.Job, res map[int64][]uint64, l *violationLog) {
	for _, j := range jobs {
		if j.State != job.Completed {
			continue
		}
		var r workResult
		if err := json.Unmarshal(j.Result, &r); err != nil {
			l.add(3, "job %d completed with an invalid result: %s", j.ID, j.Result)
			continue
		}
		last := j.Attempts[len(j.Attempts)-1]
		if r.Fence != uint64(j.Fence) || r.Fence != uint64(last.Fence) || r.Agent != last.Agent {
			l.add(3, "job %d was completed by fence %d on agent %s, but its result came from fence %d on agent %s", j.ID, last.Fence, last.Agent, r.Fence, r.Agent)
		}
		if r.SubmissionToken != submissionTokenOf(j) {
			l.add(1, "job %d (%s) has the result of submission %s", j.ID, submissionTokenOf(j), r.SubmissionToken)
		}
		w := res[int64(j.ID)]
		if ignoresCancel(j) {
			continue
		}
		if len(w) == 0 || w[len(w)-1] != uint64(j.Fence) {
			l.add(3, "job %d completed with fence %d, which is not the last fence that the resource accepted: %v", j.ID, j.Fence, w)
		}
	}
}

func ignoresCancel(j *job.Job) bool {
	var w workPayload
	return json.Unmarshal(j.Payload, &w) == nil && w.Behavior == behaviorIgnoresCancel
}

// jobLifecycle is the state of one job, rebuilt from the event feed.
type jobLifecycle struct {
	openAttemptFence job.Fence // 0 if no attempt is open
	lastFence        job.Fence
	ended            bool
	submitted        bool
	deleted          bool
}

// dispatchRecord describes a dispatch in the event feed.
type dispatchRecord struct {
	agent        string
	dispatchedAt time.Time
}

// attemptKey identifies an attempt of a job.
type attemptKey struct {
	job   int64
	fence uint64
}

// checkJobLifecycles replays the events and checks that leases never overlap, fencing tokens
// increase, and a job finishes only once unless it is retried. It returns all dispatches.
func checkJobLifecycles(events []job.Event, log *violationLog) map[attemptKey]dispatchRecord {
	lifecycles := map[job.ID]*jobLifecycle{}
	dispatches := map[attemptKey]dispatchRecord{}
	for _, ev := range events {
		if ev.Job == 0 {
			continue
		}
		l := lifecycles[ev.Job]
		if l == nil {
			l = &jobLifecycle{}
			lifecycles[ev.Job] = l
		}
		if ev.Type == job.JobDispatched {
			dispatches[attemptKey{int64(ev.Job), uint64(ev.Fence)}] = dispatchRecord{ev.Agent, ev.Time.Time()}
		}
		if reason := l.apply(ev); reason != "" {
			log.add(invariantNumberForEvent(ev.Type), "event %s %s of job %d: %s", ev.ID, ev.Type, ev.Job, reason)
		}
	}
	return dispatches
}

func invariantNumberForEvent(t job.EventType) int {
	switch t {
	case job.JobDispatched, job.JobStarted, job.JobProgressed, job.JobLost, job.JobRevoked, job.JobRetrying, job.JobSnoozed:
		return 3
	default:
		return 2
	}
}

// apply updates the job's state with ev. It returns a description of the problem if ev is invalid
// in the current state, and "" otherwise.
func (l *jobLifecycle) apply(ev job.Event) string {
	if ev.Type == job.JobSubmitted {
		if l.submitted {
			return "the job was already submitted"
		}
		l.submitted = true
		return ""
	}
	if !l.submitted || l.deleted {
		return "the job does not exist"
	}
	switch ev.Type {
	case job.JobDispatched:
		switch {
		case l.ended:
			return "the job has already finished"
		case l.openAttemptFence != 0:
			return fmt.Sprintf("the attempt with fence %d still holds the lease", l.openAttemptFence)
		case ev.Fence <= l.lastFence:
			return fmt.Sprintf("fence %d is not greater than the previous fence %d", ev.Fence, l.lastFence)
		}
		l.openAttemptFence, l.lastFence = ev.Fence, ev.Fence
	case job.JobStarted, job.JobProgressed, job.JobCancelRequested:
		if l.openAttemptFence == 0 || ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("got fence %d, want %d (the open attempt)", ev.Fence, l.openAttemptFence)
		}
	case job.JobLost, job.JobRevoked, job.JobRetrying, job.JobSnoozed:
		if l.openAttemptFence == 0 || ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("got fence %d, want %d (the open attempt)", ev.Fence, l.openAttemptFence)
		}
		l.openAttemptFence = 0
	case job.JobCompleted, job.JobFailed, job.JobTimedOut, job.JobCancelled, job.JobExpired:
		if l.ended {
			return "the job has already finished"
		}
		if l.openAttemptFence != 0 && ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("got fence %d, want %d (the open attempt)", ev.Fence, l.openAttemptFence)
		}
		l.ended, l.openAttemptFence = true, 0
	case job.JobRetried:
		if l.openAttemptFence != 0 {
			return "the job still has an open attempt"
		}
		l.ended = false
	case job.JobDeleted:
		l.deleted = true
	default:
	}
	return ""
}

// checkFeedsMatch checks that a node's event feed has the same IDs, contents and order as the
// reference feed. The node may have pruned its oldest events.
func checkFeedsMatch(name string, got, want []job.Event, l *violationLog) {
	if len(got) == 0 && len(want) > 0 {
		l.add(6, "the event feed of %s is empty", name)
		return
	}
	for len(want) > 0 && len(got) > 0 && want[0].ID.Less(got[0].ID) {
		want = want[1:]
	}
	for i := range min(len(got), len(want)) {
		if got[i].ID != want[i].ID {
			l.add(6, "the event feed of %s has event %s, want %s", name, got[i].ID, want[i].ID)
			return
		}
		if eventHash(got[i]) != eventHash(want[i]) {
			l.add(6, "event %s differs on %s: got %+v, want %+v", got[i].ID, name, got[i], want[i])
		}
	}
	if len(got) < len(want) {
		l.add(6, "the event feed of %s ends at %s, but a subscriber received %s", name, got[len(got)-1].ID, want[len(want)-1].ID)
	}
}

// execution summarizes one process's work on one attempt.
type execution struct {
	key           attemptKey
	agent         string
	pid           int
	startedAt     int64
	lastActiveAt  int64 // time of the last record
	activityTimes []int64
}

// checkExecutions checks that each attempt ran on the agent to which it was dispatched, and that no
// two attempts of a job ran concurrently.
//
// The "pauses" parameter holds the intervals in which each agent was paused. A paused agent cannot
// notice that its lease has expired until it resumes, so its work may overlap with a newer attempt.
// This is not a violation, because fencing protects against it. The "late" result counts the
// records of such overlapping work.
func checkExecutions(records []executionRecord, dispatches map[attemptKey]dispatchRecord, pauses map[string][]monotonicRange, l *violationLog) (executions, late int) {
	type id struct {
		attemptKey
		run int
	}
	all := map[id]*execution{}
	for _, r := range records {
		k := id{attemptKey{r.Job, r.Fence}, r.PID}
		x := all[k]
		if r.Phase == "begin" {
			if x != nil {
				l.add(3, "agent %s started attempt %d of job %d twice", r.Agent, r.Fence, r.Job)
			}
			x = &execution{key: k.attemptKey, agent: r.Agent, pid: r.PID, startedAt: r.MonotonicNanos}
			all[k] = x
			if d, ok := dispatches[k.attemptKey]; !ok || d.agent != r.Agent {
				l.add(3, "agent %s started attempt %d of job %d, which was not dispatched to it", r.Agent, r.Fence, r.Job)
			}
		}
		if x == nil {
			continue
		}
		x.lastActiveAt = max(x.lastActiveAt, r.MonotonicNanos)
		if r.Phase != "quit" { // skip "quit" records, because a handler may take any amount of time to notice its cancellation
			x.activityTimes = append(x.activityTimes, r.MonotonicNanos)
		}
	}
	byJob := map[int64][]*execution{}
	for _, x := range all {
		byJob[x.key.job] = append(byJob[x.key.job], x)
	}
	for _, list := range byJob {
		slices.SortFunc(list, func(a, b *execution) int { return int(a.startedAt - b.startedAt) })
		for i, x := range list {
			for _, y := range list[i+1:] {
				if y.key == x.key {
					l.add(3, "attempt %d of job %d was started by two processes", x.key.fence, x.key.job)
				}
				if y.key.fence < x.key.fence && !overlapsAny(pauses[y.agent], x.startedAt, y.startedAt) {
					l.add(3, "agent %s started attempt %d of job %d after the newer attempt %d had started", y.agent, y.key.fence, y.key.job, x.key.fence)
				}
				for _, at := range x.activityTimes {
					if at <= y.startedAt {
						continue
					}
					if overlapsAny(pauses[x.agent], x.startedAt, at) {
						late++
						continue
					}
					l.add(3, "agent %s was still running attempt %d of job %d %s after agent %s started attempt %d",
						x.agent, x.key.fence, x.key.job, time.Duration(at-y.startedAt), y.agent, y.key.fence)
				}
			}
		}
	}
	return len(all), late
}

// overlapsAny reports whether any of the periods overlaps the given interval.
func overlapsAny(periods []monotonicRange, from, to int64) bool {
	return slices.ContainsFunc(periods, func(r monotonicRange) bool { return r.from < to && (r.to == 0 || r.to > from) })
}

// copyOutcomes returns a copy of the submission outcomes recorded so far.
func (jw *jobWorkload) copyOutcomes() submissionOutcomes {
	jw.mu.Lock()
	defer jw.mu.Unlock()
	return submissionOutcomes{ackedIDsByToken: maps.Clone(jw.ackedIDsByToken), unknownOutcomeTokens: maps.Clone(jw.unknownOutcomeTokens)}
}
