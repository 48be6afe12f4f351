package retention

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

func (s *Service) runs() *table[*job.Run] {
	return &table[*job.Run]{
		list: s.machine.AllRuns, judge: s.judgeRun,
		remove: func(ids []job.ID) command.Command { return &command.DeleteRuns{Runs: ids, Anywhere: true} },
	}
}

// runEnds are the states of jobs that are kept as long as runs which have ended so.
var runEnds = map[job.RunState]job.State{
	job.RunCompleted: job.Completed, job.RunFailed: job.Failed, job.RunCancelled: job.Cancelled, job.RunTimedOut: job.TimedOut,
}

// judgeRun keeps a run for as long as its definition says, or as a job that has ended so. One that another has begun
// is kept as long as that: it may have to undo what it did.
func (s *Service) judgeRun(ctx context.Context, r *rules, x *job.Run, now job.Time) verdict {
	keep := func(state job.State) job.Duration { return cmp.Or(x.Retention, r.keptIn(x.Namespace, state)) }
	// It may end at any moment and in any way, also once more.
	due := now.Add(max(1, min(keep(job.Completed), keep(job.Failed), keep(job.Cancelled), keep(job.TimedOut))))
	if x.State.Ended() {
		due = min(due, x.EndedAt.Add(keep(cmp.Or(runEnds[x.State], job.Failed))))
	}
	if due <= now && x.Parent != nil {
		switch parent, err := s.machine.WorkflowRun(ctx, x.Parent.Run); {
		case err == nil:
			due = max(now+1, s.judgeRun(ctx, r, parent, now).due)
		case job.KindOf(err) != job.NotFound:
			due = now + 1
		}
	}
	return verdict{x.ID, x.Namespace, due}
}
