//go:build linux

package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// expectedLogLine returns the text of the nth line that a handler logs in an attempt.
func expectedLogLine(fence uint64, n int) string {
	return fmt.Sprintf("line %d of attempt %d", n, fence)
}

// logReaderCount is the number of job logs that are read concurrently.
const logReaderCount = 4

// checkLogs compares stored job logs with the agents' execution records (invariant 10). It checks
// every job with an attempt that logged more than 10 lines, and one in eight of the other jobs.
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
						ha.violations.add(10, "read the log of attempt %d of job %d: %v", a.Number, j.ID, err)
						continue
					}
					k := attemptKey{int64(j.ID), uint64(a.Fence)}
					want := logged[k]
					if ha.wasDiskFull(a.FinishedAt) {
						got, want = excludeReportedTail(got, want)
					}
					checkAttemptLog(j, a, got, want, ha.violations)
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
	ha.logf("checked %d lines in the logs of %d attempts", lines, attempts)
}

// wasDiskFull reports whether the only node had no disk space at a time that it recorded. A result can
// arrive long after its handler has ended, so the agent's time does not decide whether its log was stored.
func (ha *harness) wasDiskFull(at job.Time) bool {
	const maxLead = 5 * job.Second // after a clock jump, the node's timestamps can be this far ahead
	return slices.ContainsFunc(ha.fullDiskPeriods, func(p [2]job.Time) bool { return p[0] <= at && at <= p[1].Add(maxLead) })
}

func readAttemptLog(ctx context.Context, c *client.Client, id job.ID, attempt int) (lines []api.LogLine, err error) {
	for l, err := range c.Jobs.Logs(ctx, id, client.LogOptions{Attempt: attempt}) {
		if err != nil {
			return nil, err
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// excludeReportedTail removes the warning about missing lines from the end of a log, and subtracts
// those lines from the number logged. A cluster with a full disk stores results but no log lines.
func excludeReportedTail(lines []api.LogLine, logged int) ([]api.LogLine, int) {
	last := len(lines) - 1
	if last < 0 || lines[last].Text != "[the last log lines were not received]" {
		return lines, logged
	}
	return lines[:last], logged - int(lines[last].DroppedLines)
}

// checkAttemptLog checks the stored log of an attempt. The "logged" parameter is the number of
// lines that the agent wrote. Lines must appear once and in order. No line may be reported as
// dropped, because these logs are small. If the attempt's result was recorded, its log must be
// complete.
func checkAttemptLog(j *job.Job, a *job.Attempt, lines []api.LogLine, logged int, log *violationLog) {
	where := fmt.Sprintf("log of attempt %d (fence %d) of job %d, outcome %s", a.Number, a.Fence, j.ID, a.Outcome)
	last, missing := int64(0), int64(0)
	for _, l := range lines {
		if l.Seq != last+l.DroppedLines+1 {
			log.add(10, "%s: line %d follows line %d, but reports %d dropped lines", where, l.Seq, last, l.DroppedLines)
			return
		}
		if want := expectedLogLine(uint64(a.Fence), int(l.Seq)); l.Text != want {
			log.add(10, "%s: line %d has the wrong text: %q", where, l.Seq, l.Text)
			return
		}
		last, missing = l.Seq, missing+l.DroppedLines
	}
	switch a.Outcome {
	case job.OutcomeCompleted, job.OutcomeFailed:
		if len(lines) != logged || missing != 0 {
			log.add(10, "%s: got %d lines and %d dropped lines, want %d lines and none dropped", where, len(lines), missing, logged)
		}
	default:
		if missing != 0 {
			log.add(10, "%s: got %d dropped lines, want 0", where, missing)
		}
	}
}
