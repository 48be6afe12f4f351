package fsm_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// logGenerator generates a random Raft log with a mix of successful, stale and repeated commands.
// It applies the log to a reference machine as it goes, and reads that machine's state to choose
// commands that are likely to succeed.
//
// It generates only commands that pass validation. A real node validates each command before
// proposing it, so a real log has no invalid commands.
type logGenerator struct {
	rng              *rand.Rand
	modelHarness     *machinetest.Harness
	lastJobID        job.ID
	createdBatches   []job.ID
	rejectionsByCode map[string]int
}

func newLogGenerator(seed uint64, b *machinetest.Harness) *logGenerator {
	return &logGenerator{rng: rand.New(rand.NewPCG(seed, 42)), modelHarness: b, rejectionsByCode: make(map[string]int)}
}

// oneIn returns true with probability 1/n.
func (a *logGenerator) oneIn(n int) bool { return a.rng.IntN(n) == 0 }

// pick returns a random element of values.
func pick[T any](a *logGenerator, values ...T) T { return values[a.rng.IntN(len(values))] }

func (a *logGenerator) randomJobID() job.ID {
	if a.lastJobID == 0 {
		return 1
	}
	// Usually pick a recent job, and occasionally an old or nonexistent job.
	switch a.rng.IntN(20) {
	case 0:
		return job.ID(a.rng.Int64N(int64(a.lastJobID))) + 1
	case 1:
		return a.lastJobID + 100
	default:
		return max(1, a.lastJobID-job.ID(a.rng.Int64N(30)))
	}
}

// jobInState tries a few random jobs and returns the first job that is in one of the given states.
// If it finds no such job, it returns an arbitrary job ID.
func (a *logGenerator) jobInState(states ...job.State) job.ID {
	for range 8 {
		id := a.randomJobID()
		j, err := a.modelHarness.Machine.Job(context.Background(), id)
		if err == nil && (len(states) == 0 || slices.Contains(states, j.State)) {
			return id
		}
	}
	return a.randomJobID()
}

func (a *logGenerator) randomFence(id job.ID) job.Fence {
	j, err := a.modelHarness.Machine.Job(context.Background(), id)
	if err != nil || a.oneIn(15) {
		return job.Fence(a.rng.Uint64N(100))
	}
	return j.Fence
}

func (a *logGenerator) nearFuture() job.Time { return a.modelHarness.Now + job.Time(a.rng.IntN(30)) }

func (a *logGenerator) randomDuration() job.Duration { return job.Duration(1 + a.rng.IntN(20)) }

func (a *logGenerator) randomQueue() string { return fmt.Sprint("queue-", a.rng.IntN(3)) }

func (a *logGenerator) randomJobType() string { return fmt.Sprint("type-", a.rng.IntN(2)) }

func (a *logGenerator) randomKey() string { return fmt.Sprint("key-", a.rng.IntN(2)) }

func (a *logGenerator) randomFailure() *job.Failure {
	return &job.Failure{Kind: pick(a, "exit", "smtp"), Message: a.randomKey()}
}

// rarelyUsedQueue returns the name of a queue that has few or no jobs.
func (a *logGenerator) rarelyUsedQueue() string { return fmt.Sprint("quiet-", a.rng.IntN(10)) }

func (a *logGenerator) randomPayload() job.JSON {
	return job.JSON(fmt.Sprintf(`{"n":%d,"pad":"%0*d"}`, a.rng.IntN(1000), a.rng.IntN(300), 0))
}

// randomSpec returns a valid job spec with a random combination of options.
func (a *logGenerator) randomSpec() model.Spec {
	for {
		s := machinetest.SubmitCommand(nil).Spec
		s.Type, s.Queue, s.Priority, s.Payload = a.randomJobType(), a.randomQueue(), a.rng.IntN(10), a.randomPayload()
		if a.oneIn(20) {
			s.Queue = a.rarelyUsedQueue()
		}
		if a.oneIn(20) {
			s.Payload, s.PayloadBytes = nil, []byte{1, 2, 3}
		}
		if a.oneIn(4) {
			s.RunAt = a.modelHarness.Now + job.Time(a.rng.IntN(40)) - 10
		}
		if a.oneIn(5) {
			s.ExpiresAt = a.modelHarness.Now + job.Time(a.rng.IntN(30))
		}
		if a.oneIn(3) {
			s.IdempotencyKey = fmt.Sprint("key-", a.rng.IntN(60))
		}
		if a.oneIn(3) {
			s.Tags, s.CorrelationID, s.Traceparent = []string{"a", "b"}, a.randomKey(), "00-1-2-3"
			s.Metadata = job.Labels{{Key: "k", Value: fmt.Sprint(a.rng.IntN(5))}}
			s.Retry = job.Retry{Backoff: job.BackoffList, Delays: []job.Duration{1, 2}}
			s.Timeout, s.Lease, s.Retention = a.randomDuration(), job.Minute, a.randomDuration()
		}
		if a.oneIn(4) {
			a.addLimitKeys(&s)
		}
		if a.oneIn(2) {
			a.addDedup(&s)
		}
		if a.oneIn(4) {
			s.DependsOn = &job.DependsOn{Jobs: []job.ID{a.randomJobID()}, OnFailure: job.DependencyFailurePolicy(a.rng.IntN(3))}
			if other := a.randomJobID(); other != s.DependsOn.Jobs[0] {
				s.DependsOn.Jobs = append(s.DependsOn.Jobs, other)
			}
		}
		if a.oneIn(4) {
			s.Batch = a.randomRecentBatchID()
		}
		if len(model.ValidateSpec(&s)) == 0 {
			return s
		}
	}
}

// addLimitKeys randomly adds concurrency, rate, fairness and sticky placement keys to s.
func (a *logGenerator) addLimitKeys(s *model.Spec) {
	if a.oneIn(2) {
		s.Concurrency = []job.Concurrency{{Key: a.randomKey(), Limit: a.rng.IntN(3), WhenFull: job.WhenFull(a.rng.IntN(4))}}
	}
	if a.oneIn(2) {
		s.Rate = []job.Rate{{Key: a.randomKey(), N: 1 + a.rng.IntN(3), Per: a.randomDuration()}}
	}
	if a.oneIn(2) {
		s.FairnessKey = a.randomKey()
	}
	if a.oneIn(4) {
		s.Placement = "sticky " + a.randomKey()
	}
}

// addDedup sets one of the deduplication options on s: Unique, Debounce or Collect.
func (a *logGenerator) addDedup(s *model.Spec) {
	switch a.rng.IntN(3) {
	case 0:
		s.Unique = &model.Unique{Digest: fmt.Sprint(s.Type, a.rng.IntN(2)), OnConflict: job.OnConflict(a.rng.IntN(3))}
		switch a.rng.IntN(4) {
		case 0:
			s.Unique.Period = job.Duration(1 + a.rng.IntN(30))
		case 1:
			s.Unique.States = job.StatesOf(job.Scheduled, job.Pending)
		case 2:
			s.Unique.States = job.StatesOf(job.States...)
		}
	case 1:
		s.Debounce = &job.Debounce{Key: a.randomKey(), Wait: a.randomDuration(), MaxWait: 30}
	case 2:
		s.Collect = &job.Collect{Key: a.randomKey(), Max: 2 + a.rng.IntN(4), Wait: a.randomDuration()}
	}
}

// randomTemplate returns a random job template for a schedule or batch callback.
func (a *logGenerator) randomTemplate() model.Template {
	t := model.Template{Spec: a.randomSpec(), Delay: job.Duration(a.rng.IntN(2)), ExpiresIn: job.Duration(a.rng.IntN(2) * 20), OmittedFields: model.FieldSet(a.rng.UintN(128))}
	t.RunAt, t.ExpiresAt, t.IdempotencyKey, t.Batch, t.Debounce, t.Collect, t.DependsOn = 0, 0, "", 0, nil, nil, nil
	return t
}

func (a *logGenerator) randomSubmit() *command.Submit {
	c := &command.Submit{Spec: a.randomSpec(), BodyHash: []byte{byte(a.rng.IntN(2))}}
	if c.Spec.Batch != 0 && a.oneIn(2) {
		c.CallerAttempt = &command.AttemptRef{Job: a.jobInState(job.Dispatched, job.Running)}
	}
	if c.Spec.RunAt == 0 && c.Spec.Debounce == nil && c.Spec.Collect == nil && a.oneIn(6) {
		c.Delay = a.randomDuration()
	}
	if c.Spec.ExpiresAt == 0 && a.oneIn(6) {
		c.ExpiresIn = c.Delay + a.randomDuration()
	}
	if d := c.Spec.DependsOn; d != nil {
		for _, id := range d.Jobs {
			if j, err := a.modelHarness.Machine.Job(context.Background(), id); err == nil && j.State == job.Completed && a.oneIn(2) {
				c.CompletedDeps = append(c.CompletedDeps, id)
			}
		}
	}
	if a.oneIn(3) {
		to := a.randomAssignment()
		c.Assign = &to
	}
	return c
}

// randomSubmitGroup returns random submissions for one atomic command. A job in the group may
// depend on an earlier job in the same group.
func (a *logGenerator) randomSubmitGroup() (list []command.Submit) {
	for i := range a.rng.IntN(5) {
		c := a.randomSubmit()
		if i > 0 && a.oneIn(4) && c.Spec.Debounce == nil && c.Spec.Collect == nil {
			c.Spec.DependsOn = &job.DependsOn{Items: []int{a.rng.IntN(i)}, OnFailure: job.DependencyFailurePolicy(a.rng.IntN(3))}
			if u := c.Spec.Unique; u != nil && u.OnConflict == job.ConflictReplace {
				u.OnConflict = job.ConflictReturn
			}
		}
		list = append(list, *c)
	}
	return list
}

func (a *logGenerator) randomAssignment() command.Assignment {
	to := machinetest.Assignment()
	if a.oneIn(4) {
		to.RateCharges = []command.RateLimitUpdate{{Key: model.Key(a.randomKey()), DelayMicros: a.rng.Int64N(1e9)}}
	}
	return to
}

func (a *logGenerator) randomCommand() command.Command {
	switch a.rng.IntN(32) {
	case 0, 1, 2:
		return a.scheduleCommand()
	case 3, 4, 5, 6:
		return a.operationCommand()
	case 7, 8:
		return a.batchCommand()
	case 9:
		return a.declarationCommand()
	case 10, 11, 12, 13:
		return a.randomSubmit()
	}
	id := a.randomJobID()
	switch a.rng.IntN(27) {
	case 0, 1, 2, 3:
		return a.randomSubmit()
	case 4:
		return &command.SubmitAll{Jobs: a.randomSubmitGroup()}
	case 5:
		return &command.MarkPending{Jobs: []job.ID{a.jobInState(job.Scheduled), a.jobInState(job.Scheduled), a.jobInState(job.Scheduled)}}
	case 6, 7, 8, 9:
		c := &command.Dispatch{Job: a.jobInState(job.Pending), Assign: a.randomAssignment()}
		if j, err := a.modelHarness.Machine.Job(context.Background(), c.Job); err == nil && !a.oneIn(5) {
			c.ExpectedQueue = j.Queue
		}
		return c
	case 10:
		id = a.jobInState(job.Dispatched)
		if a.oneIn(4) {
			return &command.ExtendLease{Job: id, Fence: a.randomFence(id), Lease: job.Minute}
		}
		return &command.StartAttempt{Job: id, Fence: a.randomFence(id)}
	case 11:
		if a.oneIn(3) {
			return &command.SaveCheckpoint{Job: id, Fence: a.randomFence(id), Seq: 1 + a.rng.Int64N(3), Data: make([]byte, a.rng.IntN(2000))}
		}
		if a.oneIn(3) {
			if a.oneIn(2) {
				return pick[command.Command](a,
					&command.StartWait{Job: id, Fence: a.randomFence(id), Name: a.randomKey(), Wait: command.Wait{Signal: a.randomKey(), Timeout: job.Duration(a.rng.IntN(3))}},
					&command.EndWaits{Job: id, Fence: a.randomFence(id), Waits: []string{a.randomKey()}, Cancel: true},
					&command.AllowCleanup{Job: id, Fence: a.randomFence(id), Timeout: job.Second},
					&command.ContinueJob{Job: id, Fence: a.randomFence(id), Next: model.Continuation{Payload: a.randomPayload()}},
				)
			}
			return &command.SaveStep{Job: id, Fence: a.randomFence(id), Name: a.randomKey(), Result: a.randomPayload()}
		}
		if a.oneIn(2) {
			return &command.SignalJob{Job: id, Name: a.randomKey(), Payload: a.randomPayload()}
		}
		return &command.SetProgress{Job: id, Fence: a.randomFence(id), Progress: job.Progress{Percent: a.rng.Float64(), Message: "on the way"}}
	case 12:
		id = a.jobInState(job.Dispatched, job.Running)
		if a.oneIn(5) {
			return &command.StopChildren{Job: id}
		}
		kind := []job.StepKind{job.StepMap, job.StepRace, job.StepDetach}[a.rng.IntN(3)]
		child := command.Child{Job: machinetest.SubmitCommand(nil)}
		return &command.StartChildren{
			Job: id, Fence: a.randomFence(id), Name: string(kind), StepKind: kind, Count: 2 + a.rng.IntN(2),
			Timeout: job.Duration(a.rng.IntN(3)), Children: []command.Child{child, child},
		}
	case 13:
		if a.oneIn(3) {
			batches := machinetest.OutputBatches(int64(10*a.rng.IntN(50)), 1+a.rng.IntN(3000), 10)
			return &command.AppendOutput{Job: id, Fence: a.randomFence(id), Batches: batches, Stop: a.oneIn(10)}
		}
		return &command.AppendLog{Job: id, Fence: a.randomFence(id), Lines: machinetest.LogLines(1+a.rng.IntN(50), a.rng.IntN(30), a.rng.IntN(400))}
	case 14, 15, 16, 17, 18:
		return a.randomFinish(a.jobInState(job.Dispatched, job.Running))
	case 19:
		return &command.Cancel{Job: id, Reason: "because"}
	case 20:
		return &command.Expire{Job: id}
	case 21:
		return &command.Retry{Job: a.jobInState(job.Failed, job.TimedOut, job.Cancelled, job.Expired, job.Scheduled)}
	case 22:
		return &command.Promote{Job: a.jobInState(job.Scheduled)}
	case 23:
		c := &command.RetryDeadLetters{Jobs: []job.ID{a.jobInState(job.Failed, job.TimedOut), a.jobInState(job.Failed, job.TimedOut), a.randomJobID()}}
		if a.oneIn(2) {
			c.NewQueue, c.NewPayload = a.randomQueue(), a.randomPayload()
		}
		return c
	case 24:
		return &command.Delete{Jobs: []job.ID{id, a.randomJobID(), a.randomJobID()}, OnlyDeadLetters: a.oneIn(2), Trim: id%3 == 0}
	case 25:
		c := &command.PauseJob{Job: a.jobInState(job.Scheduled, job.Pending), Reason: "why", Paused: a.oneIn(2)}
		if a.oneIn(2) {
			c.Until = a.nearFuture()
		}
		return c
	default:
		return a.rareCommand()
	}
}

// randomFinish returns a FinishAttempt command with a random outcome and next state.
func (a *logGenerator) randomFinish(id job.ID) command.Command {
	c := &command.FinishAttempt{Job: id, Fence: a.randomFence(id)}
	if a.oneIn(2) {
		c.Outcome, c.NextState, c.Result = job.OutcomeCompleted, job.Completed, job.JSON(`{"ok":true}`)
		return c
	}
	c.Outcome, c.NextState = job.Outcome(1+a.rng.IntN(int(job.OutcomeNotReady))), pick(a, job.States...)
	if !a.oneIn(3) {
		c.Outcome = pick(a, job.OutcomeFailed, job.OutcomeTimedOut, job.OutcomeSnoozed)
		c.NextState = pick(a, job.Scheduled, job.Pending, job.Failed, job.TimedOut)
	}
	if a.oneIn(2) {
		c.Error, c.ErrorPattern = a.randomFailure(), "key-#"
		c.RunAt = a.nearFuture()
	}
	return c
}

// randomRecentBatchID returns the ID of a recent batch, or zero if there is none.
func (a *logGenerator) randomRecentBatchID() job.ID {
	if len(a.createdBatches) == 0 {
		return 0
	}
	return a.createdBatches[max(0, len(a.createdBatches)-1-a.rng.IntN(6))]
}

// randomJobChange returns a random edit for a waiting job.
func (a *logGenerator) randomJobChange() (c job.JobChange) {
	switch a.rng.IntN(6) {
	case 0:
		c.Priority = new(a.rng.IntN(10))
	case 1:
		c.Delay = a.randomDuration()
	case 2:
		c.RunAt = a.modelHarness.Now + job.Time(a.rng.IntN(30)) - 15
	case 3:
		c.Payload = a.randomPayload()
	case 4:
		c.PayloadBytes = []byte{4, 5}
	}
	if a.oneIn(3) {
		c.Queue = a.randomQueue()
	}
	return c
}

// operationCommand returns a command for a bulk operation, or one that edits a single waiting job.
// Most of the bulk commands advance the newest operation by one step.
func (a *logGenerator) operationCommand() command.Command {
	all := a.modelHarness.Machine.Operations()
	n := a.rng.IntN(40)
	switch {
	case n < 15:
		return &command.EditJob{Job: a.jobInState(job.Scheduled, job.Pending), Change: a.randomJobChange()}
	case n < 18 || len(all) == 0:
		c := &command.StartOperation{Action: job.BulkAction(1 + a.rng.IntN(5)), Filter: "type=type-1", MatchedJobCount: 10}
		switch c.Action {
		case job.BulkSet:
			c.JobChange = a.randomJobChange()
		case job.BulkRetry:
			c.JobChange = job.JobChange{Payload: a.randomPayload(), Queue: a.randomQueue()}
		case job.BulkCancel, job.BulkDelete: // no parameters
		}
		return c
	case n == 18:
		return &command.StopOperation{Operation: all[0].ID, Error: pick(a, "", "why")}
	case n == 19:
		return &command.PruneOperations{Keys: []string{string(all[0].Key()), string(all[len(all)-1].Key())}}
	}
	o := all[0]
	c := &command.AdvanceOperation{Operation: o.ID, ExpectedRev: o.Rev, ScannedThroughID: o.Position + job.ID(a.rng.IntN(50)), IsLastStep: a.oneIn(10)}
	for range a.rng.IntN(6) {
		id := a.randomJobID()
		rev := a.rng.Uint64N(5)
		if j, err := a.modelHarness.Machine.Job(context.Background(), id); err == nil && !a.oneIn(8) {
			rev = j.Rev
		}
		c.Jobs, c.JobRevs = append(c.Jobs, id), append(c.JobRevs, rev)
	}
	return c
}

// declarationCommand returns a command that changes a job type, limit, twin, namespace or retention
// policy.
func (a *logGenerator) declarationCommand() command.Command {
	keep := &job.Retention{Failed: job.Duration(a.rng.IntN(3)) * job.Hour}
	switch a.rng.IntN(21) {
	case 0, 1, 2:
		return &command.SetJobType{Name: a.randomJobType(), Spec: job.TypeSpec{
			Defaults:   &job.Defaults{Queue: a.randomQueue(), Priority: new(a.rng.IntN(10)), Timeout: a.randomDuration(), Tags: []string{a.randomKey()}},
			ErrorRules: []job.ErrorPolicy{{Match: "smtp", Action: job.ErrorSnooze}},
			Retention:  keep,
		}}
	case 3:
		return &command.DeleteJobType{Name: a.randomJobType()}
	case 4, 5:
		return &command.PauseJobType{Name: a.randomJobType(), Paused: a.oneIn(3), Reason: "why", Until: a.nearFuture()}
	case 6:
		if a.rng.IntN(4) == 0 {
			return &command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: pick[int64](a, 0, 500), SubmissionsPerMinute: pick[int64](a, 0, 6000), StoredBytes: pick[int64](a, 0, 0, 100_000)}}
		}
		return &command.SetRetention{Queue: pick(a, "", a.randomQueue(), a.rarelyUsedQueue()), Retention: keep}
	case 7, 8, 9:
		return &command.SetLimit{Limit: model.Limit{Key: pick(a, a.randomKey(), "key-*"), Concurrency: a.rng.IntN(4), Weight: a.rng.IntN(3)}}
	case 10:
		return &command.DeleteLimit{Key: a.randomKey()}
	case 11:
		return &command.PruneRateLimiters{BeforeMicros: int64(a.modelHarness.Now) * 1000}
	case 12, 13:
		return &command.PauseLimit{Key: pick(a, a.randomKey(), "key-*"), Paused: a.oneIn(3), Reason: "why", Until: a.nearFuture()}
	case 16, 17, 18:
		return &command.ChangeTwin{
			Agents: []model.Key{model.Key(a.randomKey()), "agent-0"}, Side: model.TwinSide(a.rng.IntN(2)), Patch: job.JSON(pick(a, `{"a":1}`, `{"a":null,"b":{"c":2}}`)),
			Replace: a.oneIn(4), SeenDesiredVersion: a.rng.Uint64N(2), Error: pick(a, "", "why"),
		}
	case 19:
		return &command.DeleteTwin{Agent: model.Key(a.randomKey())}
	case 20:
		return &command.PruneStickyKeys{UnusedSince: a.modelHarness.Now}
	case 14:
		return &command.DeleteNamespace{Name: pick(a, "team-a", "team-b")}
	default:
		return &command.SetNamespace{Name: pick(a, "team-a", "team-b"), Description: a.randomKey()}
	}
}

func (a *logGenerator) rareCommand() command.Command {
	agent, session := fmt.Sprint("agent-", a.rng.IntN(3)), fmt.Sprint("s", a.rng.IntN(3))
	switch a.rng.IntN(30) {
	case 0, 6, 7, 8:
		c := &command.PauseQueue{Queue: a.randomQueue(), Paused: a.oneIn(3), Reason: "why"}
		if a.oneIn(2) {
			c.Until = a.nearFuture()
		}
		return c
	case 1, 9, 10, 11, 12:
		return &command.SetAgent{Agent: model.Agent{ID: agent, Session: session, Status: job.AgentReady, ConnectedAt: a.modelHarness.Now}}
	case 2, 13, 14, 15, 16:
		return &command.EndAgentSession{AgentKey: agent, Session: session, Status: job.AgentLost}
	case 3:
		return &command.PruneAgents{IDs: []string{"agent-0", "agent-1"}}
	case 4:
		return &command.VerifyState{}
	case 5:
		return &command.TrimFeed{ThroughIndex: a.modelHarness.LastIndex - min(a.modelHarness.LastIndex, a.rng.Uint64N(200))}
	case 17:
		size := model.SettingValue{Name: "attempt_log_size", Value: int64(16+a.rng.IntN(24)) << 10}
		return &command.SetSettings{Set: []model.SettingValue{size}, CheckRev: a.oneIn(4), ExpectedRev: a.modelHarness.Machine.Settings().Rev}
	case 18, 19, 20, 21, 22:
		return &command.DeleteQueue{Queue: a.rarelyUsedQueue()}
	case 23, 24:
		return &command.PauseQueue{Queue: a.rarelyUsedQueue(), Paused: true}
	case 25, 26:
		return &command.NotifyDependents{Job: a.randomJobID()}
	case 27:
		return &command.ConfirmShorterLease{SettingsRev: a.modelHarness.Machine.Settings().Rev}
	case 28:
		return pick[command.Command](a,
			&command.LabelAgents{IDs: []string{agent}, Set: job.Labels{{Key: a.randomKey(), Value: "v"}}, RemoveKeys: []string{a.randomKey()}},
			&command.CordonAgents{IDs: []string{agent}, Cordoned: a.oneIn(2), Reason: "why", Until: a.nearFuture()},
			&command.RequestAgentAction{IDs: []string{agent}, Action: job.StopRestart},
			&command.RequestAgentAction{IDs: []string{agent}, CompletedOrderIndex: a.modelHarness.LastIndex},
		)
	default:
		return &command.InitCluster{ClusterID: fmt.Sprint("cluster-", a.rng.IntN(3))}
	}
}

// namespaceFor picks the namespace for a command. It usually picks the namespace of the job that
// the command refers to.
func (a *logGenerator) namespaceFor(c command.Command) string {
	if !a.oneIn(12) {
		if f := reflect.ValueOf(c).Elem().FieldByName("Job"); f.IsValid() {
			if j, err := a.modelHarness.Machine.Job(context.Background(), job.ID(f.Int())); err == nil {
				return j.Namespace
			}
		}
	}
	if a.oneIn(6) {
		return "team-a"
	}
	return ""
}

// applyRandomEntries generates random log entries and applies them to the reference machine.
// Afterward, the generated log is in a.modelHarness.AppliedEntries.
func (a *logGenerator) applyRandomEntries(entries int) {
	for range entries {
		items := make([]command.Item, 1+a.rng.IntN(12))
		for i := range items {
			items[i].Command = a.randomCommand()
			items[i].Namespace = a.namespaceFor(items[i].Command)
			items[i].Actor = pick(a, "", "ops")
			if a.oneIn(6) {
				items[i].Request = command.NewIdempotentRequest(fmt.Sprint("request-", a.rng.IntN(400)), []byte{byte(a.rng.IntN(2))})
				items[i].Request.TTL = job.Duration(a.rng.IntN(60))
				items[i].RequestPart = uint32(a.rng.IntN(4))
			}
		}
		for i, r := range a.modelHarness.ApplyItems(items...) {
			if r.Err != nil {
				a.rejectionsByCode[r.Err.Code]++
			} else if _, made := items[i].Command.(*command.CreateBatch); made && !r.Replayed {
				a.createdBatches = append(a.createdBatches, r.Job)
			}
		}
		a.lastJobID = a.modelHarness.Machine.LastID()
	}
}
