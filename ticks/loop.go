package ticks

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/cron"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/job"
	"github.com/orrery-io/orrery/leader"
)

const (
	// page is how many schedules are decided in one go, and maxItems how many decisions
	// are proposed at once.
	page     = 1000
	maxItems = 2000
	// maxPassBytes limits the jobs or runs that one schedule creates in one proposal, so that the
	// memory and disk limits can take effect during a long catch-up.
	maxPassBytes = 4 << 20
	// maxCachedParts limits the expressions and exclusions of a rule that stays in memory between
	// ticks. A parsed rule is much larger than its row, and only the row counts toward the memory budget.
	maxCachedParts = 4
	// sleepMost bounds how long a loop sleeps: the wall clock may be set.
	sleepMost = time.Second
	// pause is how long to wait after decisions were not recorded.
	pause = 50 * time.Millisecond
)

// loadPlans takes in all schedules. Their rules are made when they are needed.
func (t *term) loadPlans() {
	for _, row := range t.machine.Schedules() {
		t.plans.load(row)
	}
	t.plans.init()
}

// loop decides what becomes of planned times as they come due.
func (t *term) loop(ctx context.Context, _ uint64) error {
	tm := time.NewTimer(sleepMost)
	defer tm.Stop()
	var due []*plan
	for {
		var wait time.Duration
		now := wall()
		due, wait = t.plans.take(due, now, page)
		if len(due) > 0 {
			t.decideAll(ctx, due, now)
			if ctx.Err() != nil {
				return nil
			}
			continue
		}
		tm.Reset(min(wait, sleepMost))
		select {
		case <-ctx.Done():
			return nil
		case <-tm.C:
		case <-t.plans.kick:
		}
	}
}

// batch is what one go of a tick loop proposes.
type batch struct {
	items []command.Item
	// at is when the tick of each item should have fired; zero for what fires nothing.
	at []job.Time
}

// decideAll decides about schedules, has the decisions recorded, and puts the
// schedules back.
func (t *term) decideAll(ctx context.Context, due []*plan, now job.Time) {
	var b batch
	for _, x := range due {
		t.decide(ctx, x, now, &b)
	}
	for rest := b; len(rest.items) > 0; {
		n := min(len(rest.items), maxItems)
		results, err := t.propose(ctx, rest.items[:n]...)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			// Whatever became of them: the rows tell.
			t.log.WarnContext(ctx, "ticks not recorded", obs.Count(n), obs.Err(err))
			leader.Sleep(ctx, pause)
			break
		}
		if t.ticked(ctx, rest.items[:n], rest.at[:n], results) {
			leader.Sleep(ctx, pause)
		}
		rest.items, rest.at = rest.items[n:], rest.at[n:]
	}
	for _, x := range due {
		t.replan(x)
	}
	t.plans.give(due)
}

// decide adds what is to be recorded about one schedule.
func (t *term) decide(ctx context.Context, x *plan, now job.Time, b *batch) {
	row, err := t.machine.Schedule(x.key)
	if err != nil {
		return // replan sees it, too
	}
	rule, err := x.ruleOf(row)
	if err != nil {
		// It was checked when it was recorded, by this version or another.
		t.log.ErrorContext(ctx, "schedule can't be read, it doesn't fire", obs.Schedule(string(x.key)), obs.Err(err))
		return
	}
	d := deciding{row: row, rule: rule, now: now, cancelling: func(id job.ID) bool { return t.cancelling(ctx, id) }}
	var admitted *target // shared by all ticks of this pass
	size := 0
	for _, c := range d.decide() {
		if size > maxPassBytes {
			break // the schedule is still due, so the next pass continues
		}
		at := job.Time(0)
		if cancel, ok := c.(*command.Cancel); ok {
			if admitted != nil && admitted.problem != "" {
				continue // the tick was skipped, so nothing replaces the open jobs
			}
			c = t.cancelCommand(ctx, cancel)
		}
		if tick, ok := c.(*command.Tick); ok {
			if tick.Action.Fires() || tick.Action == job.TickQueued {
				if admitted == nil {
					admitted = t.admit(ctx, row, now)
				}
				admitted.addTo(tick)
			}
			if tick.Action.Fires() {
				size += row.Template.Msgsize() + tick.Msgsize()
			}
			switch tick.Action {
			case job.TickFired:
				at = due.FireAt(row, tick.Planned)
			case job.TickMissed:
				t.log.WarnContext(ctx, "ticks missed", obs.Schedule(string(x.key)), obs.Count(tick.Count), obs.Reason(tick.Reason))
			default:
			}
		}
		b.items, b.at = append(b.items, command.Item{Namespace: row.Namespace, Command: c}), append(b.at, at)
	}
}

// cancelling reports whether an open job or run of a schedule is already being canceled. After an
// edit a schedule can have both, so its current definition does not determine which one id is.
func (t *term) cancelling(ctx context.Context, id job.ID) bool {
	if j, err := t.machine.Job(ctx, id); err == nil {
		return j.CancelRequested
	}
	r, err := t.machine.WorkflowRun(ctx, id)
	return err == nil && r.State == job.RunStopping
}

// cancelCommand returns c, or the equivalent command for a run if c names one.
func (t *term) cancelCommand(ctx context.Context, c *command.Cancel) command.Command {
	if _, err := t.machine.WorkflowRun(ctx, c.Job); err != nil {
		return c
	}
	return &command.TellRun{Run: c.Job, Message: job.RunMessage{Word: job.RunCancel, Text: c.Reason}}
}

// target is the result of admitting the job or run that a schedule starts.
type target struct {
	run  *job.RunSpec
	keys *command.TemplateKeys
	// problem is why the job or run was not admitted. It is empty if it was.
	problem string
}

// addTo completes a tick that fires or is queued, or turns it into a skipped one.
func (x *target) addTo(c *command.Tick) {
	if x.problem != "" {
		c.Action, c.Reason = job.TickSkipped, x.problem
		return
	}
	c.Run, c.Keys = x.run, x.keys
}

// admit admits a schedule's job or run. Its type or workflow may have changed since the schedule
// was saved.
func (t *term) admit(ctx context.Context, row *job.Schedule, now job.Time) *target {
	x := new(target)
	if row.Workflow == "" {
		template := row.Template
		if rejection := t.admitter.Template(row.Namespace, &template, now); rejection != nil {
			x.problem = "the job was rejected: " + rejection.Error() + "; update the schedule's template or its job type"
		}
		x.keys = command.ChangedKeys(&row.Template, &template)
	} else {
		err := errNoWorkflows
		if t.begin != nil {
			x.run, err = t.begin(ctx, row.Namespace, row.Workflow, row.Input)
		}
		if err != nil {
			x.problem = "workflow " + row.Workflow + " can't run: " + err.Error()
		}
	}
	if x.problem != "" {
		t.log.WarnContext(ctx, "tick skipped because its job or run was rejected", obs.Schedule(string(row.Key())), obs.Reason(x.problem))
	}
	return x
}

var errNoWorkflows = errors.New("this node knows no workflows")

// ticked counts what was recorded. It reports whether some was refused because the
// cluster takes no new jobs for a while.
func (t *term) ticked(ctx context.Context, items []command.Item, at []job.Time, results []command.Result) (overloaded bool) {
	now := wall()
	for i := range items {
		c, ok := items[i].Command.(*command.Tick)
		if !ok {
			continue
		}
		if err := results[i].Err; err != nil {
			t.metrics.refused.Inc()
			if leader.Permanent(err) {
				t.skipRejected(ctx, items[i].Namespace, c, err)
				continue
			}
			// The schedule or its jobs changed meanwhile: it is decided again.
			overloaded = overloaded || err.Kind == job.Overloaded
			t.log.DebugContext(ctx, "tick decided anew", obs.Schedule(c.Schedule), obs.Err(err))
			continue
		}
		t.metrics.ticks[c.Action].Add(float64(c.Count))
		if at[i] != 0 {
			t.metrics.lag.Observe(max(0, now.Sub(at[i]).Duration().Seconds()))
		}
	}
	return overloaded
}

// skipRejected records a permanently rejected tick as skipped. Otherwise it would stay due and be
// proposed again in a tight loop.
func (t *term) skipRejected(ctx context.Context, namespace string, c *command.Tick, why *job.Error) {
	skip := *c
	skip.Action, skip.Reason, skip.Run = job.TickSkipped, why.Message, nil
	t.log.WarnContext(ctx, "tick rejected and skipped", obs.Schedule(c.Schedule), obs.Err(why))
	if results, err := t.propose(ctx, command.Item{Namespace: namespace, Command: &skip}); err != nil || results[0].Err != nil {
		leader.Sleep(ctx, pause)
		return
	}
	t.metrics.ticks[job.TickSkipped].Add(float64(c.Count))
}

// replan says when to look at a schedule next.
func (t *term) replan(x *plan) {
	row, err := t.machine.Schedule(x.key)
	if err != nil {
		x.gone = true
		return
	}
	if row.Paused || row.Agent != "" {
		x.due = rowDue(row)
		return
	}
	rule, err := x.ruleOf(row)
	if err != nil {
		x.due = noMoment // decide has said so
		return
	}
	next := due.Next(rule, max(row.Cursor, row.PausedThrough))
	switch {
	case row.PausedThrough > row.Cursor && due.Next(rule, row.Cursor) != next:
		x.due = 0 // what fell into the pause is to be recorded
	case next == 0:
		x.due = noMoment
	default:
		x.due = due.FireAt(row, next)
	}
}

// ruleOf returns the rule of a row.
func (x *plan) ruleOf(row *job.Schedule) (*cron.Rule, error) {
	if x.rule != nil && x.rev == row.Rev {
		return x.rule, nil
	}
	rule, err := due.Rule(row)
	if err != nil {
		return nil, err
	}
	x.rule, x.rev = nil, row.Rev
	if len(row.Expressions)+len(row.Exclude) <= maxCachedParts {
		x.rule = rule
	}
	return rule, nil
}
