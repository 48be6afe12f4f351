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
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// allWorkFinishTimeout is how long all jobs may take to end once nothing is broken any more.
const allWorkFinishTimeout = 3 * time.Minute

// noJobStartWindow is for how long nothing begins after drain: rows are compared meanwhile.
const noJobStartWindow = time.Minute

// activeStates are the states of a job that has not ended.
var activeStates = []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}

// waitForJobs waits until all work has ended.
func (ha *harness) waitForJobs(ctx context.Context) time.Duration {
	start := time.Now()
	var left []*job.Job
	limited, cancel := context.WithTimeout(ctx, allWorkFinishTimeout)
	defer cancel()
	for time.Since(start) < allWorkFinishTimeout && ctx.Err() == nil {
		var err error
		left, err = ha.listJobs(limited, ha.nodes[0], client.Filter{Types: []string{"work", tickJobType, "exec", concurrencyLimitedType, rateLimitedType, outputJobType}, States: activeStates})
		left = slices.DeleteFunc(left, func(j *job.Job) bool {
			return j.State == job.Scheduled && j.ReadyAt > job.TimeOf(time.Now().Add(noJobStartWindow)) && isInForwardJump(ha.clockJumps, j.ReadyAt)
		})
		if err == nil && len(left) == 0 {
			return time.Since(start)
		}
		ctxutil.Sleep(ctx, 200*time.Millisecond)
	}
	for _, j := range left {
		ha.violations.add(2, "job %d (%s) is still %s after %s", j.ID, j.Metadata, j.State, allWorkFinishTimeout)
	}
	if len(left) == 0 && ctx.Err() == nil {
		ha.violations.add(2, "the jobs could not be listed for %s", allWorkFinishTimeout)
	}
	return time.Since(start)
}

// listJobs returns the jobs that a node has, asked directly and linearizably.
func (ha *harness) listJobs(ctx context.Context, n *node, f client.Filter) ([]*job.Job, error) {
	c := newClient(client.Config{Addr: n.httpAddr})
	var out []*job.Job
	for j, err := range c.List(ctx, client.ListOptions{Filter: f, Linearizable: true, PageSize: 500}) {
		if err != nil {
			return nil, fmt.Errorf("list the jobs of %s: %w", n.name, err)
		}
		out = append(out, j)
	}
	return out, nil
}

// submissionOutcomes is what was asked for, by token.
type submissionOutcomes struct {
	ackedIDsByToken      map[string]job.ID
	unknownOutcomeTokens map[string]bool
}

// checkAckedJobsExist compares what was acknowledged with what a node has: invariant 1.
func checkAckedJobsExist(node string, s submissionOutcomes, jobs []*job.Job, l *violationLog) {
	has := map[string][]job.ID{}
	for _, j := range jobs {
		token := submissionTokenOf(j)
		has[token] = append(has[token], j.ID)
	}
	for token, id := range s.ackedIDsByToken {
		switch ids := has[token]; {
		case len(ids) == 0:
			l.add(1, "%s does not have job %d (%s), which was acknowledged", node, id, token)
		case len(ids) > 1:
			l.add(1, "%s has the jobs %v for one submission (%s), acknowledged as %d", node, ids, token, id)
		case ids[0] != id:
			l.add(1, "%s has job %d for %s, which was acknowledged as %d", node, ids[0], token, id)
		}
	}
	for token := range s.unknownOutcomeTokens {
		if ids := has[token]; len(ids) > 1 {
			l.add(1, "%s has the jobs %v for one submission with an unknown outcome (%s)", node, ids, token)
		}
	}
	for token, ids := range has {
		if _, ok := s.ackedIDsByToken[token]; !ok && !s.unknownOutcomeTokens[token] {
			l.add(1, "%s has job %d, which nobody submitted", node, ids[0])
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

// checkSameJobRows compares the rows of two nodes.
func checkSameJobRows(a, b string, x, y []*job.Job, l *violationLog) {
	rows := map[job.ID]string{}
	for _, j := range x {
		rows[j.ID] = jobJSON(j)
	}
	for _, j := range y {
		if text := jobJSON(j); rows[j.ID] != text {
			l.add(4, "job %d on %s: %s; on %s: %s", j.ID, a, rows[j.ID], b, text)
		}
		delete(rows, j.ID)
	}
	for id := range rows {
		l.add(4, "job %d is on %s and not on %s", id, a, b)
	}
}

func jobJSON(j *job.Job) string {
	text, err := json.Marshal(j)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// checkResults looks at ended jobs: whose result is it that was recorded.
func checkResults(jobs []*job.Job, res map[int64][]uint64, l *violationLog) {
	for _, j := range jobs {
		if j.State != job.Completed {
			continue
		}
		var r workResult
		if err := json.Unmarshal(j.Result, &r); err != nil {
			l.add(3, "job %d is completed with the result %s", j.ID, j.Result)
			continue
		}
		last := j.Attempts[len(j.Attempts)-1]
		if r.Fence != uint64(j.Fence) || r.Fence != uint64(last.Fence) || r.Agent != last.Agent {
			l.add(3, "job %d is completed by attempt %d of %s, but its result comes from fence %d of %s", j.ID, last.Fence, last.Agent, r.Fence, r.Agent)
		}
		if r.SubmissionToken != submissionTokenOf(j) {
			l.add(1, "job %d (%s) has the result of %s", j.ID, submissionTokenOf(j), r.SubmissionToken)
		}
		w := res[int64(j.ID)]
		if ignoresCancel(j) {
			continue
		}
		if len(w) == 0 || w[len(w)-1] != uint64(j.Fence) {
			l.add(3, "job %d is completed with fence %d, but the resource saw last of %v", j.ID, j.Fence, w)
		}
	}
}

func ignoresCancel(j *job.Job) bool {
	var w workPayload
	return json.Unmarshal(j.Payload, &w) == nil && w.Behavior == behaviorIgnoresCancel
}

// jobLifecycle is what the feed says of one job, replayed.
type jobLifecycle struct {
	openAttemptFence job.Fence // of the open attempt, 0 for none
	lastFence        job.Fence
	ended            bool
	submitted        bool
	deleted          bool
}

// dispatchRecord is an attempt as the feed has it.
type dispatchRecord struct {
	agent        string
	dispatchedAt time.Time
}

// attemptKey is one attempt of a job.
type attemptKey struct {
	job   int64
	fence uint64
}

// checkJobLifecycles replays all events: leases don't overlap, fences rise, one end per life
// of a job. It returns all dispatches.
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

// apply takes one event, and says what is wrong with it.
func (l *jobLifecycle) apply(ev job.Event) string {
	if ev.Type == job.JobSubmitted {
		if l.submitted {
			return "it was submitted before"
		}
		l.submitted = true
		return ""
	}
	if !l.submitted || l.deleted {
		return "there is no such job"
	}
	switch ev.Type {
	case job.JobDispatched:
		switch {
		case l.ended:
			return "it has ended"
		case l.openAttemptFence != 0:
			return fmt.Sprintf("attempt %d still has the lease", l.openAttemptFence)
		case ev.Fence <= l.lastFence:
			return fmt.Sprintf("fence %d does not rise above %d", ev.Fence, l.lastFence)
		}
		l.openAttemptFence, l.lastFence = ev.Fence, ev.Fence
	case job.JobStarted, job.JobProgressed, job.JobCancelRequested:
		if l.openAttemptFence == 0 || ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("fence %d, but the open attempt is %d", ev.Fence, l.openAttemptFence)
		}
	case job.JobLost, job.JobRevoked, job.JobRetrying, job.JobSnoozed:
		if l.openAttemptFence == 0 || ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("fence %d, but the open attempt is %d", ev.Fence, l.openAttemptFence)
		}
		l.openAttemptFence = 0
	case job.JobCompleted, job.JobFailed, job.JobTimedOut, job.JobCancelled, job.JobExpired:
		if l.ended {
			return "it has ended before"
		}
		if l.openAttemptFence != 0 && ev.Fence != l.openAttemptFence {
			return fmt.Sprintf("fence %d, but the open attempt is %d", ev.Fence, l.openAttemptFence)
		}
		l.ended, l.openAttemptFence = true, 0
	case job.JobRetried, job.JobRedriven:
		if l.openAttemptFence != 0 {
			return "an attempt is open"
		}
		l.ended = false
	case job.JobDeleted:
		l.deleted = true
	default:
	}
	return ""
}

// checkFeedsMatch compares the feed of a node with the reference: the same ids, the same
// content, in the same order. A node may have dropped the oldest.
func checkFeedsMatch(name string, got, want []job.Event, l *violationLog) {
	if len(got) == 0 && len(want) > 0 {
		l.add(6, "the feed of %s is empty", name)
		return
	}
	for len(want) > 0 && len(got) > 0 && want[0].ID.Less(got[0].ID) {
		want = want[1:]
	}
	for i := range min(len(got), len(want)) {
		if got[i].ID != want[i].ID {
			l.add(6, "the feed of %s has event %s where others have %s", name, got[i].ID, want[i].ID)
			return
		}
		if eventHash(got[i]) != eventHash(want[i]) {
			l.add(6, "event %s differs: on %s %+v, before %+v", got[i].ID, name, got[i], want[i])
		}
	}
	if len(got) < len(want) {
		l.add(6, "the feed of %s ends at %s, but a listener saw %s", name, got[len(got)-1].ID, want[len(want)-1].ID)
	}
}

// execution is what one process did of one attempt.
type execution struct {
	key           attemptKey
	agent         string
	pid           int
	startedAt     int64
	lastActiveAt  int64 // the last sign of work
	activityTimes []int64
}

// checkExecutions compares what the agents did with what was decided, and with each
// other: nobody works on what another has. pauses are when an agent was stopped: it
// cannot know that its lease is over until it goes on, so what it does in that
// moment is the resource's to refuse.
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
				l.add(3, "agent %s began attempt %d of job %d twice", r.Agent, r.Fence, r.Job)
			}
			x = &execution{key: k.attemptKey, agent: r.Agent, pid: r.PID, startedAt: r.MonotonicNanos}
			all[k] = x
			if d, ok := dispatches[k.attemptKey]; !ok || d.agent != r.Agent {
				l.add(3, "agent %s began attempt %d of job %d, which the log does not give it", r.Agent, r.Fence, r.Job)
			}
		}
		if x == nil {
			continue
		}
		x.lastActiveAt = max(x.lastActiveAt, r.MonotonicNanos)
		if r.Phase != "quit" { // a handler may notice its end as late as it likes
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
					l.add(3, "attempt %d of job %d was begun by two processes", x.key.fence, x.key.job)
				}
				if y.key.fence < x.key.fence && !wasPaused(pauses[y.agent], x.startedAt, y.startedAt) {
					l.add(3, "agent %s began attempt %d of job %d after attempt %d had begun", y.agent, y.key.fence, y.key.job, x.key.fence)
				}
				for _, at := range x.activityTimes {
					if at <= y.startedAt {
						continue
					}
					if wasPaused(pauses[x.agent], x.startedAt, at) {
						late++
						continue
					}
					l.add(3, "agent %s still worked on attempt %d of job %d %s after %s had begun attempt %d",
						x.agent, x.key.fence, x.key.job, time.Duration(at-y.startedAt), y.agent, y.key.fence)
				}
			}
		}
	}
	return len(all), late
}

// wasPaused reports whether an agent was stopped at some time in between.
func wasPaused(pauses []monotonicRange, from, to int64) bool {
	return slices.ContainsFunc(pauses, func(r monotonicRange) bool { return r.from < to && (r.to == 0 || r.to > from) })
}

// copyOutcomes is what has been asked for up to now.
func (jw *jobWorkload) copyOutcomes() submissionOutcomes {
	jw.mu.Lock()
	defer jw.mu.Unlock()
	return submissionOutcomes{ackedIDsByToken: maps.Clone(jw.ackedIDsByToken), unknownOutcomeTokens: maps.Clone(jw.unknownOutcomeTokens)}
}
