//go:build linux

package chaos

import (
	"context"
	"fmt"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// expectedLogLine is what a handler logs as its line with that number.
func expectedLogLine(fence uint64, n int) string {
	return fmt.Sprintf("line %d of attempt %d", n, fence)
}

// logReaderCount is how many logs are read at once.
const logReaderCount = 4

// checkLogs reads the kept logs of the jobs that logged for long, and of every eighth
// other, and compares them with what the agents say they logged: invariant 10.
func (ha *harness) checkLogs(ctx context.Context, jobs []*job.Job, records []executionRecord) {
	logged := map[attemptKey]int{}
	for _, r := range records {
		k := attemptKey{r.Job, r.Fence}
		logged[k] = max(logged[k], r.LoggedLineCount)
	}
	c := newClient(client.Config{Addr: ha.nodes[0].httpAddr})
	work := make(chan *job.Job)
	var wg sync.WaitGroup
	var mu sync.Mutex
	attempts, lines := 0, 0
	for range logReaderCount {
		wg.Go(func() {
			for j := range work {
				for i := range j.Attempts {
					a := &j.Attempts[i]
					got, err := readAttemptLog(ctx, c, j.ID, a.Number)
					if err != nil {
						ha.violations.add(10, "the log of attempt %d of job %d: %v", a.Number, j.ID, err)
						continue
					}
					checkAttemptLog(j, a, got, logged[attemptKey{int64(j.ID), uint64(a.Fence)}], ha.violations)
					mu.Lock()
					attempts, lines = attempts+1, lines+len(got)
					mu.Unlock()
				}
			}
		})
	}
	for _, j := range jobs {
		long := false
		for i := range j.Attempts {
			long = long || logged[attemptKey{int64(j.ID), uint64(j.Attempts[i].Fence)}] > 10
		}
		if long || j.ID%8 == 0 {
			work <- j
		}
	}
	close(work)
	wg.Wait()
	ha.logf("%d lines in the logs of %d attempts", lines, attempts)
}

func readAttemptLog(ctx context.Context, c *client.Client, id job.ID, attempt int) (lines []api.LogLine, err error) {
	for l, err := range c.Logs(ctx, id, client.LogOptions{Attempt: attempt}) {
		if err != nil {
			return nil, err
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// checkAttemptLog looks at the kept log of an attempt, of which the agent logged so many
// lines: each is there once and in order, or counted as missing right where it is. Of
// an attempt whose result was recorded all are there, since they are few.
func checkAttemptLog(j *job.Job, a *job.Attempt, lines []api.LogLine, logged int, log *violationLog) {
	where := fmt.Sprintf("the log of attempt %d (%d) of job %d, %s", a.Number, a.Fence, j.ID, a.Outcome)
	last, missing := int64(0), int64(0)
	for _, l := range lines {
		if l.Seq != last+l.DroppedLines+1 {
			log.add(10, "%s: line %d comes after line %d, and says that %d are missing", where, l.Seq, last, l.DroppedLines)
			return
		}
		if want := expectedLogLine(uint64(a.Fence), int(l.Seq)); l.Text != want {
			log.add(10, "%s: line %d is %q", where, l.Seq, l.Text)
			return
		}
		last, missing = l.Seq, missing+l.DroppedLines
	}
	switch a.Outcome {
	case job.OutcomeCompleted, job.OutcomeFailed:
		if len(lines) != logged || missing != 0 {
			log.add(10, "%s: %d lines, and %d said to be missing, of %d", where, len(lines), missing, logged)
		}
	default:
		if missing != 0 {
			log.add(10, "%s: %d lines are said to be missing", where, missing)
		}
	}
}
