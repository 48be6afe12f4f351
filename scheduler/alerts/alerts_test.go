package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/health"
)

// harness runs the service in virtual time. The channel "ops" works, "down" fails and "hangs" times out.
type harness struct {
	*fsmtest.FakeRaftLog
	t    *testing.T
	stop func()
	// completedJob is the example job of no_agent conditions, so that they end with a recovery.
	completedJob job.ID

	mu       sync.Mutex
	report   api.HealthReport
	received []*Message
	failed   []*Message
}

func run(t *testing.T, f func(t *testing.T, h *harness)) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		h := &harness{FakeRaftLog: l, t: t}
		l.MustApply(&command.SetChannel{Name: "ops"}, &command.SetChannel{Name: "down"}, &command.SetChannel{Name: "hangs"})
		h.start()
		defer func() { h.stop() }()
		f(t, h)
	})
}

func (h *harness) start() {
	h.stop = h.StartLeaderService(New(Config{
		Machine: h.Machine, Propose: h.Propose,
		NodeStatuses: func() map[string]*health.NodeStatus { return nil },
		CheckHealth: func(context.Context) api.HealthReport {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.report.CheckedAt = job.TimeOf(time.Now())
			return h.report
		},
		Send: func(ctx context.Context, a *model.Alert, m *Message) error {
			if strings.HasPrefix(a.Channel, "slow") {
				ctxutil.Sleep(ctx, 20*time.Second)
			}
			if a.Channel == "hangs" {
				<-ctx.Done()
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			if a.Channel != "ops" {
				h.failed = append(h.failed, m)
				return errors.New("connection refused")
			}
			h.received = append(h.received, m)
			return nil
		},
	}).Lead)
}

func (h *harness) failover() {
	h.stop()
	h.start()
}

func setAlert(name string, s model.AlertSpec) *command.SetAlert {
	s.Channel, s.MinSeverity = cmp.Or(s.Channel, "ops"), cmp.Or(s.MinSeverity, api.SeverityWarning)
	s.GroupWait, s.Interval, s.ResolveAfter = 10*job.Second, job.Minute, 5*job.Minute
	return &command.SetAlert{Name: name, Spec: s}
}

func (h *harness) set(s model.AlertSpec) { h.MustApply(setAlert("a", s)) }

func (h *harness) setReport(r api.HealthReport) {
	if h.completedJob == 0 {
		h.completedJob = h.MustApply(&command.Submit{Spec: model.Spec{Type: "example", Queue: "default"}})[0].Job
		h.finish(h.completedJob, "")
	}
	r.Conditions = slices.Clone(r.Conditions)
	for i := range r.Conditions {
		if c := &r.Conditions[i]; c.Kind == api.ConditionNoAgent {
			c.Job = h.completedJob
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report = r
}

func (h *harness) setConditions(list ...api.Condition) {
	h.setReport(api.HealthReport{Conditions: list})
}

func warning(name string) api.Condition {
	return api.Condition{ID: name, Kind: api.ConditionNoAgent, Severity: api.SeverityWarning, Namespace: job.DefaultNamespace, Queue: name, Cause: name, Fix: "repair " + name}
}

// take lets time pass and returns the messages that have arrived since the last call.
func (h *harness) take(d time.Duration) (list []*Message) {
	time.Sleep(d)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	list, h.received = h.received, nil
	return list
}

// want is like take, but checks the start of each message's title.
func (h *harness) want(d time.Duration, titles ...string) []*Message {
	h.t.Helper()
	list := h.take(d)
	var got []string
	for _, m := range list {
		got = append(got, strings.TrimPrefix(m.Title, "[a] "))
	}
	if !slices.EqualFunc(got, titles, strings.HasPrefix) {
		h.t.Fatalf("got messages %q, want %q", got, titles)
	}
	return list
}

// finish completes a job, or fails it if there is a message.
func (h *harness) finish(id job.ID, message string) {
	h.MustApply(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "agent"}})
	j, _ := h.Machine.Job(h.t.Context(), id)
	c := &command.FinishAttempt{Job: id, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
	if message != "" {
		c.Outcome, c.NextState, c.Error = job.OutcomeFailed, job.Failed, &job.Failure{Message: message}
	}
	h.MustApply(c)
}

func (h *harness) fail(jobType, message string) {
	h.finish(h.MustApply(&command.Submit{Spec: model.Spec{Type: jobType, Queue: "default"}})[0].Job, message)
}

func (h *harness) createSchedule() {
	h.MustApply(&command.SetSchedule{Name: "backup", Spec: model.ScheduleSpec{Template: model.Template{Spec: model.Spec{Type: "dump", Queue: "default"}}}})
}

func (h *harness) runSchedule(message string) {
	time.Sleep(time.Millisecond)
	h.MustApply(&command.TriggerSchedule{Schedule: "backup"})
	s, _ := h.Machine.Schedule("backup")
	h.finish(s.LastJob, message)
}

func countEvents(list []*Message) (n int64) {
	for _, m := range list {
		for _, p := range m.Data.Problems {
			n += p.Count
		}
	}
	return n
}

var jobFailures = model.AlertSpec{Events: []string{"job.failed"}}

func TestConditionIsAnnouncedEscalatedAndResolved(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		x, info, foreign := warning("x"), warning("info"), warning("foreign")
		info.Severity, foreign.Namespace = api.SeverityInfo, "other"
		h.setConditions(x, info, foreign)
		h.want(8 * time.Second)
		h.setConditions(x, warning("y"), info, foreign)
		if m := h.want(time.Minute, "Warning: x (and 1 more)")[0]; !strings.Contains(m.Text, "\nWarning: y (since ") {
			t.Errorf("got text %q", m.Text)
		}
		h.failover()
		h.want(5 * time.Minute)
		x.Severity = api.SeverityCritical
		h.setConditions(x, warning("y"))
		h.want(20*time.Second, "Critical: x")
		h.setConditions(x)
		h.want(30 * time.Second) // the interval has not passed
		if m := h.want(time.Minute, "Resolved: y")[0]; m.Data.Status != api.AlertFiring || m.Data.StillFiring != 1 {
			t.Errorf("got %+v, want x to be firing", m.Data)
		}
		h.setReport(api.HealthReport{Unchecked: []string{x.Kind}})
		h.want(5 * time.Minute)
		h.setReport(api.HealthReport{Unchecked: []string{x.Kind}, UncheckedIn: map[string][]string{x.Kind: {"other"}}})
		if m := h.want(5*time.Minute, "Resolved: x")[0]; m.Data.Status != api.AlertResolved {
			t.Errorf("got status %s", m.Data.Status)
		}
	})
}

func TestReminders(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{RemindEvery: 5 * job.Minute})
		h.setConditions(warning("x"))
		h.want(11*time.Minute, "Warning: x", "Still unresolved: x", "Still unresolved: x")
		h.setConditions(warning("x"), warning("y"))
		h.want(time.Minute, "Warning: y (and 1 more)")
		h.setConditions(warning("x"))
		h.want(time.Minute, "Resolved: y (1 still firing)")
		h.setConditions()
		h.want(11*time.Minute, "Resolved: x")
	})
}

func TestIdleAlertsWriteNothing(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.MustApply(setAlert("a", model.AlertSpec{}), setAlert("events", jobFailures))
		x := warning("x")
		h.setConditions(x)
		h.createSchedule()
		h.want(time.Minute, "Warning: x")
		before, _ := h.Machine.AppliedPosition()
		x.Cause = "x for a minute"
		h.setConditions(x)
		h.want(20 * time.Minute)
		if after, _ := h.Machine.AppliedPosition(); after != before {
			t.Errorf("got %d log entries", after-before)
		}
	})
}

func TestChangesAccumulateWhileReceiverIsDown(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{Channel: "down"})
		own := warning(health.DeliveryConditionID(h.Machine.Alert("a")))
		h.setConditions(warning("x"))
		h.want(time.Minute)
		h.setConditions(warning("x"), warning("y"), own)
		h.want(5 * time.Second)
		h.setConditions(warning("x"))
		h.failover()
		h.want(30 * time.Minute)
		h.set(model.AlertSpec{})
		got := h.want(3*time.Second, "Warning: x", "Occurred and resolved: y")
		if n := len(h.failed); n < 10 || n > 15 || h.failed[0].ID != got[0].ID || len(got[1].Data.Problems) != 1 {
			t.Errorf("got %d failed attempts, the IDs %s and %s, and then %q", n, h.failed[0].ID, got[0].ID, got[1].Text)
		}
	})
}

func TestHangingReceiverDelaysNoOtherChannel(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		for i := range maxConcurrentSends {
			h.MustApply(setAlert(fmt.Sprint(i), model.AlertSpec{Channel: "hangs"}))
		}
		h.set(model.AlertSpec{})
		h.setConditions(warning("x"))
		h.want(20*time.Second, "Warning: x")
	})
}

func TestEventsAreGroupedAndResolved(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.fail("mail", "before the alert existed")
		h.set(model.AlertSpec{Events: jobFailures.Events, Type: "mail"})
		h.fail("mail", "port 25 is closed")
		h.fail("mail", "port 26 is closed")
		h.fail("mail", "no recipient")
		h.fail("other", "filtered")
		h.want(4*time.Minute, "2 job.failed events: mail: port 26 is closed (and 1 more)")
		h.want(2*time.Minute, "Resolved: 2 job.failed events")
	})
}

func TestCountsAreExactDespiteFaults(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(jobFailures)
		proposals := 0
		h.SetRejectHook(func(items []command.Item) error {
			if items[0].Command.Kind() == command.KindAdvanceAlert {
				if proposals++; proposals%3 == 0 {
					return errors.New("lost")
				}
			}
			return nil
		})
		for i := range 200 {
			h.fail(fmt.Sprint("type", i%40), "boom")
			time.Sleep(1700 * time.Millisecond)
			switch i % 13 {
			case 3:
				h.failover()
			case 9:
				h.set(jobFailures)
			}
			if n := len(h.Machine.Alert("a").State.Problems); n > job.MaxAlertProblems+1 {
				t.Fatalf("got %d problems", n)
			}
		}
		got := slices.CompactFunc(h.take(10*time.Minute), func(a, b *Message) bool { return a.ID == b.ID })
		if n := countEvents(got); n != 200 || got[len(got)-1].Data.Status != api.AlertResolved {
			t.Errorf("got %d events, want 200; the last message is %+v", n, got[len(got)-1])
		}
	})
}

func TestRunFailedSelectsFailuresOfWholeRuns(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
		h.set(model.AlertSpec{Events: []string{job.AlertRunFailed}, Workflow: "w"})
		for _, state := range []job.RunState{job.RunCompleted, job.RunCancelled, job.RunFailed, job.RunTimedOut} {
			for _, loop := range []string{"", "loop"} {
				id := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, LoopStep: loop}})[0].Job
				h.MustApply(&command.AdvanceRun{Run: id, Transition: model.RunTransition{RunEnded: true, Status: model.RunStatus{State: state}}})
			}
		}
		h.want(time.Minute, "1 run.failed event: w: failed (and 1 more)")
	})
}

func TestOverflowOfConditions(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		var list []api.Condition
		for i := range job.MaxAlertProblems + 3 {
			list = append(list, warning(fmt.Sprint("q", i)))
		}
		h.setConditions(list[:len(list)-1]...)
		h.want(2*time.Minute, "Warning: q0 (and 20 more)")
		h.setConditions(list...)
		h.want(2*time.Minute, "Warning: 3 other no_agent problems")
		h.setConditions(list[job.MaxAlertProblems:]...)
		h.want(5*time.Minute, "Resolved: q0 (and 19 more)")
		h.setConditions()
		h.want(2*time.Minute, "No longer reported (recovery is not checked for grouped problems): 3 other no_agent problems")
	})
}

func TestScheduleFailureBetweenChecks(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule()
		h.runSchedule("before the alert existed")
		h.runSchedule("")
		h.set(model.AlertSpec{Schedule: "backup"})
		h.want(time.Minute)
		h.stop()
		h.runSchedule("tape jammed")
		h.runSchedule("")
		h.start()
		if m := h.want(time.Minute, "Occurred and resolved: Schedule backup")[0]; !strings.Contains(m.Text, "tape jammed") {
			t.Errorf("got text %q", m.Text)
		}
		h.failover()
		h.want(2 * time.Minute)

		h.MustApply(&command.PauseSchedule{Name: "backup", Paused: true})
		h.runSchedule("tape jammed")
		h.want(2*time.Minute, "Warning: Schedule backup")
		h.runSchedule("")
		h.want(time.Minute, "Resolved: Schedule backup")
	})
}

func TestNoSuccessFor(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{Schedule: "backup", NoSuccessFor: 10 * job.Minute})
		h.MustApply(&command.PauseSchedule{Name: "backup", Paused: true})
		h.want(9 * time.Minute)
		h.want(2*time.Minute, "Critical: Schedule backup has not succeeded in 10m. It is paused.")
		h.MustApply(&command.PauseSchedule{Name: "backup"})
		h.want(2 * time.Minute)
		h.runSchedule("")
		h.want(2*time.Minute, "Resolved")
		h.MustApply(&command.DeleteSchedule{Name: "backup"})
		h.want(time.Minute, "Critical: Schedule backup was deleted")
	})
}

func TestSettingSecretEndsBackoff(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.MustApply(&command.SetChannel{Name: "down", Spec: model.ChannelSpec{URLSecret: "URL"}})
		h.set(model.AlertSpec{Channel: "down"})
		h.setConditions(warning("x"))
		h.want(3 * time.Minute)
		before := h.Machine.Alert("a").State.PendingDelivery().Attempts
		h.MustApply(&command.SetSecret{Name: "URL", KeyID: "k", Ciphertext: []byte("new")})
		h.want(5 * time.Second)
		if got := h.Machine.Alert("a").State.PendingDelivery().Attempts; got != before+1 {
			t.Errorf("got %d attempts, want %d", got, before+1)
		}
	})
}

func TestTruncatedFixHasNoPartialCommand(t *testing.T) {
	t.Parallel()
	if got := truncateFix("Run `orrery agent rm " + strings.Repeat("a ", maxTextBytes) + "--namespace n`."); strings.Contains(got, "agent rm") {
		t.Errorf("got %q", got)
	}
}

func TestEditAndDeletionSendNoRecovery(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.setConditions(warning("x"), warning("y"))
		h.want(time.Minute, "Warning: x (and 1 more)")
		h.set(model.AlertSpec{Queue: "y"})
		h.want(2 * time.Minute)
		h.MustApply(&command.DeleteAlert{Name: "a"}, setAlert("a", model.AlertSpec{Queue: "y"}))
		h.want(time.Minute, "Warning: y")
		h.set(jobFailures)
		h.want(10 * time.Minute)
	})
}

func TestClusterConditionsNeedPermission(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		grant := func(name, namespace string) {
			h.MustApply(&command.SetIdentity{Name: name, Roles: []model.RoleBinding{{Role: access.RoleAdmin, Namespace: namespace}}})
		}
		grant("root", "*")
		grant("demoted", "*")
		grant("tenant", "default")
		h.setConditions(api.Condition{ID: "disk", Kind: api.ConditionDiskLow, Severity: api.SeverityCritical, Cause: "disk"})
		h.set(model.AlertSpec{RunAs: "tenant"})
		h.want(time.Minute)
		if r, err := h.Propose(t.Context(), command.Item{Actor: "tenant", Command: setAlert("a", model.AlertSpec{RunAs: "root"})}); err != nil || r[0].Err != nil {
			t.Fatal(r, err)
		}
		h.want(time.Minute)
		h.set(model.AlertSpec{RunAs: "demoted", Channel: "down"})
		h.want(time.Minute)
		grant("demoted", "default")
		h.set(model.AlertSpec{RunAs: "demoted"})
		h.want(time.Minute)
		if d := h.Machine.Alert("a").State.Deliveries[0]; d.State != job.DeliveryDropped {
			t.Errorf("got %+v", d)
		}
		h.set(model.AlertSpec{RunAs: "root"})
		h.want(time.Minute, "Critical: disk")
	})
}

func TestEventsStayInTheirNamespace(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		types := []string{"order.lost"}
		h.MustApply(&command.SetNamespace{Name: "other"}, setAlert("own", model.AlertSpec{CustomEvents: types}))
		h.set(model.AlertSpec{CustomEvents: types, AllNamespaces: true})
		h.Propose(t.Context(), command.Item{Namespace: "other", Command: &command.EmitEvent{Event: model.CustomEvent{Type: types[0]}}})
		h.want(time.Minute, "1 order.lost event")
	})
}

func TestTrimmedFeedIsReported(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.stop()
		h.set(jobFailures)
		h.fail("mail", "lost")
		h.MustApply(&command.TrimFeed{ThroughIndex: h.Machine.Feed().LastEvent().Index})
		h.Restore(h.Backup()) // empties the feed's memory
		h.fail("mail", "kept")
		h.start()
		if m := h.want(time.Minute, "1 job.failed event: mail: kept (and 1 more)")[0]; !strings.Contains(m.Text, "may have missed events") {
			t.Errorf("got text %q", m.Text)
		}
	})
}

func TestRestoreKeepsUnsentEvents(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.stop()
		h.set(jobFailures)
		h.fail("mail", "boom")
		h.Restore(h.Backup())
		h.fail("mail", "boom")
		h.start()
		if m := h.want(time.Minute, "2 job.failed events")[0]; len(m.Data.Problems) != 1 {
			t.Errorf("got text %q", m.Text)
		}
	})
}

func TestChatTextNamesEveryProblem(t *testing.T) {
	d, long := &model.AlertDelivery{}, strings.Repeat("é", maxTextBytes/2)
	for i := range maxEntries + 2*job.MaxAlertEventTypes + 1 {
		d.Problems = append(d.Problems, model.AlertProblem{Kind: "job.failed", Namespace: fmt.Sprint("n", i), LastEvent: 1, Count: 1, Cause: fmt.Sprint("problem-", i, long), Fix: long})
		text := newMessage(&model.Alert{Name: "a"}, d, "").ChatText
		if n := strings.Count(text, "problem-"); len(text) > workflow.MaxChatTextBytes || n != i+1 {
			t.Fatalf("%d bytes name %d of %d problems", len(text), n, i+1)
		}
	}
}

func TestCausesHaveNoControlCodes(t *testing.T) {
	const output, want = "\x1b[1;31m\x00bad\x1b[0m [é]\u009b", "bad [é]"
	x := problemIndex{}
	x.add(&api.Condition{Cause: output}, 1)
	condition, event := x[anyNamespace][0], eventProblem("job.failed", "", &model.Event{Detail: output})
	if condition.Cause != want || event.Cause != want {
		t.Errorf("got %q and %q, want %q", condition.Cause, event.Cause, want)
	}
}

type throttledError time.Duration

func (throttledError) Error() string               { return "throttled" }
func (e throttledError) RetryAfter() time.Duration { return time.Duration(e) }

func TestRetryAfterDelaysNextAttempt(t *testing.T) {
	for requested, want := range map[time.Duration]job.Duration{0: minBackoff, time.Minute: job.Minute, 100 * time.Hour: job.Hour} {
		k := &tracker{lastAttempt: &attempt{number: 1, finished: job.TimeOf(time.Now()), err: throttledError(requested)}}
		k.state.Deliveries = []model.AlertDelivery{{State: job.DeliveryPending}}
		k.recordAttempt()
		if got := k.state.Deliveries[0].NextAttemptAt.Sub(k.lastAttempt.finished); got != want {
			t.Errorf("Retry-After %s: got %s, want %s", requested, got, want)
		}
	}
}

func TestAlertThatCannotMatchItsScheduleIsRejected(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")}, &command.SetSchedule{Name: "s", Spec: model.ScheduleSpec{Workflow: "w"}})
		h.set(model.AlertSpec{Schedule: "s", Events: []string{"job.failed", job.AlertRunFailed}})
		r, err := h.Propose(t.Context(), command.Item{Command: setAlert("a", model.AlertSpec{Schedule: "s", Events: jobFailures.Events})})
		if err != nil || r[0].Err == nil {
			t.Errorf("got %+v, %v; want a rejection", r, err)
		}
	})
}
