//go:build linux

package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ledgerEntry is one line of the endpoint's output.
type ledgerEntry struct {
	Event        string // "boot", "start", or how the handler finished
	At, Deadline time.Time
	Job          job.ID    `json:",omitempty"`
	Fence        job.Fence `json:",omitempty"`
	Plan         string
}

func (e ledgerEntry) write() {
	e.At = time.Now()
	if err := json.NewEncoder(os.Stdout).Encode(e); err != nil {
		panic(err)
	}
}

// pushExecution is one execution of the handler, as the endpoint recorded it.
type pushExecution struct {
	ledgerEntry           // of the start
	end         time.Time // the last time at which the handler is known to have run
	ending      string    // the final event, "crashed", or empty while the handler runs
}

func (e *pushExecution) runningAt(t time.Time) bool { return !t.Before(e.At) && t.Before(e.end) }

func (e *pushExecution) String() string {
	return fmt.Sprintf("%s (%s, from %s for %s: %s)", pushReceipt(e.Job, e.Fence), e.Plan, e.At.Format("15:04:05.000"), e.end.Sub(e.At).Round(time.Millisecond), e.ending)
}

// pushLedger assembles executions from the endpoint's output.
type pushLedger struct {
	executions, running []*pushExecution
	offset              int
}

// update reads the lines that were added to the output since the last call.
func (l *pushLedger) update(output string) {
	for line := range strings.Lines(output[l.offset:]) {
		if !strings.HasSuffix(line, "\n") {
			return
		}
		l.offset += len(line)
		var entry ledgerEntry
		if json.Unmarshal([]byte(line), &entry) == nil { // spawn also writes to the file
			l.add(entry)
		}
	}
}

func (l *pushLedger) add(entry ledgerEntry) {
	for _, e := range l.running {
		if entry.Event == "boot" {
			e.ending = "crashed"
			continue
		}
		e.end = entry.At
		if entry.Event != "start" && e.Job == entry.Job && e.Fence == entry.Fence {
			e.ending = entry.Event
		}
	}
	l.running = slices.DeleteFunc(l.running, func(e *pushExecution) bool { return e.ending != "" })
	if entry.Event == "start" {
		e := &pushExecution{ledgerEntry: entry, end: entry.At}
		l.executions = append(l.executions, e)
		l.running = append(l.running, e)
	}
}

// pushHistory holds everything that is needed to check invariant 28.
type pushHistory struct {
	jobs          map[job.ID]*job.Job
	executions    []*pushExecution
	manualRetries map[job.ID]int
}

func (h *pushHistory) check(l *violationLog) {
	byJob := map[job.ID][]*pushExecution{}
	byLimit := map[job.Concurrency][]*pushExecution{}
	for _, e := range h.executions {
		j := h.jobs[e.Job]
		if j == nil {
			l.add(28, "%v belongs to no job", e)
			continue
		}
		byJob[j.ID] = append(byJob[j.ID], e)
		for _, c := range j.Concurrency {
			byLimit[c] = append(byLimit[c], e)
		}
	}
	for id, j := range h.jobs {
		ran := byJob[id]
		if err := errors.Join(h.checkCount(j, ran), h.checkOverlap(ran, 1), checkPushOutcome(j, ran)); err != nil {
			l.add(28, "job %d: %v", id, err)
		}
	}
	for c, ran := range byLimit {
		if err := h.checkOverlap(ran, c.Limit); err != nil {
			l.add(28, "limit %s: %v", c.Key, err)
		}
	}
}

func (h *pushHistory) checkCount(j *job.Job, ran []*pushExecution) error {
	allowed := j.MaxAttempts * (1 + h.manualRetries[j.ID])
	unmatched := map[job.Fence]bool{}
	for _, a := range j.Attempts {
		unmatched[a.Fence] = a.Outcome != job.OutcomeRevoked && !a.Outcome.Postpones()
	}
	for _, e := range ran {
		if !unmatched[e.Fence] {
			return fmt.Errorf("%v does not count as an attempt", e)
		}
		delete(unmatched, e.Fence)
	}
	if len(ran) > allowed {
		return fmt.Errorf("ran %d times, but %d are allowed: %v", len(ran), allowed, ran)
	}
	return nil
}

// checkOverlap checks that at most limit executions ran at a time, counting each until its deadline.
func (h *pushHistory) checkOverlap(ran []*pushExecution, limit int) error {
	for _, next := range ran {
		if next.At.After(next.Deadline) {
			continue
		}
		var others []*pushExecution
		for _, e := range ran {
			if e != next && e.runningAt(next.At) && next.At.Before(e.Deadline) {
				others = append(others, e)
			}
		}
		if len(others) >= limit {
			return fmt.Errorf("%v overlaps %v", next, others)
		}
	}
	return nil
}

func checkPushOutcome(j *job.Job, ran []*pushExecution) error {
	if !j.State.Terminal() || len(j.Attempts) == 0 {
		return fmt.Errorf("is %s after %d attempts", j.State, len(j.Attempts))
	}
	last := j.Attempts[len(j.Attempts)-1]
	var final pushExecution
	for _, e := range ran {
		if e.Fence == last.Fence {
			final = *e
		}
	}
	if j.State == job.Completed {
		if final.ending != "result" || string(j.Result) != `"`+pushReceipt(j.ID, last.Fence)+`"` {
			return fmt.Errorf("completed with a result that the handler did not return: %s after %v", j.Result, ran)
		}
		return nil
	}
	if j.MaxAttempts > 1 && j.Failures < j.MaxAttempts && final.Plan != "fail permanently" {
		return fmt.Errorf("is %s with attempts left: %v after %v", j.State, last.Error, ran)
	}
	return nil
}

// orphaned reports whether the agent was lost before it could report on the execution.
func (h *pushHistory) orphaned(e *pushExecution) bool {
	return slices.ContainsFunc(h.jobs[e.Job].Attempts, func(a job.Attempt) bool {
		return a.Fence == e.Fence && a.Outcome == job.OutcomeLost
	})
}
