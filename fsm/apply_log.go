package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// lateLogGraceMillis is how long after the end of an attempt its log lines are still accepted. The
// time is measured with the timestamps of Raft log entries.
const lateLogGraceMillis = 60_000

// appendLog stores lines of an attempt's log. Half of the log's size limit is reserved for the
// earliest lines, which are never evicted. The other half holds the latest lines. When the log
// exceeds the limit, lines in the middle are evicted and counted as dropped.
func (a *entryApplier) appendLog(c *command.AppendLog, r *command.Result) error {
	old, at, err := a.requireLogAttempt(c)
	if err != nil {
		return err
	}
	head, err := a.attemptLogs.copyOfHead(c.Job, at)
	if err != nil {
		return err
	}
	w := attemptLogWriter{state: a.state, head: head, attemptFence: c.Fence}
	for i := range c.Lines {
		if err := w.addLine(c.Lines[i]); err != nil {
			return err
		}
	}
	r.Job, r.LastLogLineSeq = c.Job, head.LastSeq
	if !w.save(old) || at.HasLog {
		return nil // no lines were added, or the job row already has HasLog set
	}
	j := old.Clone()
	for i := range j.Attempts {
		if j.Attempts[i].Fence == c.Fence {
			j.Attempts[i].HasLog = true
		}
	}
	a.putJobRow(old, j) // setting HasLog does not need an event or a new revision
	return nil
}

// requireLogAttempt returns the job and attempt that wrote the log lines in c. It normally returns
// a rejection if the attempt is no longer active.
//
// Late lines are accepted for lateLogGraceMillis after the attempt finishes, provided that c.Agent
// names the agent that ran the attempt.
func (a *entryApplier) requireLogAttempt(c *command.AppendLog) (*model.Job, *job.Attempt, error) {
	if c.Agent == "" {
		j, err := a.requireAttempt(c.Job, c.Fence)
		if err != nil {
			return nil, nil, err
		}
		if !model.TransitionAllowed(j.State, model.ActReport, j.State) {
			return nil, nil, reject(model.WrongStateError(c.Job, j.State, model.ActReport))
		}
		return j, &j.Attempts[len(j.Attempts)-1], nil
	}
	j, err := a.requireJob(c.Job)
	if err != nil {
		return nil, nil, err
	}
	for i := range j.Attempts {
		at := &j.Attempts[i]
		if at.Fence == c.Fence && at.Agent == c.Agent && (at.FinishedAt == 0 || a.now-at.FinishedAt <= lateLogGraceMillis) {
			return j, at, nil
		}
	}
	return nil, nil, reject(job.ErrStaleFence)
}
