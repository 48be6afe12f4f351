package simulation

import (
	"context"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// runSagaBlock is the saga of the random episodes. It runs a function and a child, sleeps, and then fails.
func runSagaBlock(ctx context.Context) error {
	work := task.Definition[jobScript, any]{Type: "work"}
	undo := agent.Compensate(func(any) task.Child[any] { return work.With(jobScript{RunMillis: 300}) })
	return agent.Saga(ctx, "order", func(ctx context.Context) error {
		if _, err := agent.Step(ctx, "charge", func(context.Context) (any, error) { return 1, nil }, undo); err != nil {
			return err
		}
		if _, err := agent.Invoke(ctx, "reserve", work.With(jobScript{RunMillis: 1000}), agent.ForChildren(undo)); err != nil {
			return err
		}
		if err := agent.Sleep(ctx, "packing", 3*time.Second); err != nil {
			return err
		}
		return agent.Permanent(errPlanned)
	})
}

// runBooking charges and reserves in a saga block, which then ends as its payload specifies.
func runBooking(ctx context.Context, j *agent.Job[string]) (string, error) {
	tasks := task.Definition[string, int]{Type: "task"}
	undo := func(name string) agent.RetryOption {
		return agent.Compensate(func(int) task.Child[int] { return tasks.With(name) })
	}

	err := agent.Saga(ctx, "booking", func(ctx context.Context) error {
		if _, err := agent.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }, undo("refund")); err != nil {
			return err
		}
		if _, err := agent.Invoke(ctx, "reserve", tasks.With("reserve"), agent.ForChildren(undo("release"))); err != nil {
			return err
		}
		if j.Args == "wait" {
			return agent.Sleep(ctx, "packing", time.Hour)
		}

		_, err := agent.Step(ctx, "ship", func(ctx context.Context) (int, error) {
			if j.Args == "hang" {
				<-ctx.Done()
				return 0, context.Cause(ctx)
			}
			return 0, agent.Permanent(errPlanned)
		}, agent.MaxAttempts(1), agent.Timeout(time.Second))
		return err
	})
	if err == nil || j.Args != "catch" {
		return "", err
	}
	_, err = agent.Invoke(ctx, "apologize", tasks.With("apologize"))
	return "declined", err
}

func (s *scenarioRun) book(how string, options ...jsonObject) resource {
	s.t.Helper()
	booking := s.submit(jsonObject{"type": "booking", "payload": how}, options...)
	time.Sleep(5 * time.Second)
	return booking
}

func rollBackFailedSaga(s *scenarioRun) {
	s.startExtraAgent("booker", func(a *agent.Agent) { agent.Handle(a, "booking", runBooking) })
	booking := s.book("fail")
	s.wantStarts("reserve release refund")
	s.want(booking.path, jsonObject{"state": "failed", "steps": jsonObject{"sagas": containing(`"undone":["reserve","charge"]`)}})
	s.want(booking.path+"/explain", jsonObject{"reasons": containing("undone: reserve, charge"), "retry": jsonObject{"from": "charge"}})

	s.wantRejection(booking.path+"/retry", nil, "retry_needs_step")
	s.post(booking.path+"/retry", jsonObject{"from": "ship"})
	time.Sleep(5 * time.Second)
	s.wantStarts("reserve release refund")
}

func rollBackCancelledSaga(s *scenarioRun) {
	booking := s.book("wait")
	s.post(booking.path+"/cancel", nil)
	s.wantStarts("reserve release refund")
	s.wantState("cancelled", booking)

	forced := s.book("wait")
	s.post(forced.path+"/cancel", jsonObject{"force": true})
	s.wantStarts("reserve")
	s.post(forced.path+"/rollback", nil)
	s.wantStarts("release refund")
}

func resumeStoppedRollback(s *scenarioRun) {
	s.breakTasks("release")
	booking := s.book("fail")
	s.wantStarts("reserve release")
	s.want(booking.path, jsonObject{"error": jsonObject{"kind": job.CompensationFailedKind}})
	time.Sleep(time.Minute)
	s.want("/v1/health", jsonObject{"conditions": containing(job.CompensationFailedKind)})

	s.repairTasks()
	s.post(booking.path+"/retry", nil)
	s.wantStarts("release refund")
}

func decideSaga(s *scenarioRun) {
	booking, deleted := s.book("hang"), s.book("hang", jsonObject{"retention": "1s"})
	s.wantStarts("reserve reserve")
	time.Sleep(3 * time.Minute) // longer than a sweep of the retention service
	s.want(deleted.path, jsonObject{"error": jsonObject{"kind": job.SagaUndecidedKind}})
	s.want("/v1/health", jsonObject{"conditions": containing(job.SagaUndecidedKind)})
	s.want(booking.path+"/explain", jsonObject{"suggestions": containing("roll_back_job")})

	s.wantRejection(booking.path+"/cancel", nil, "wrong_state")
	s.post(booking.path+"/rollback", nil)
	s.wantStarts("release refund")

	if w := s.send(operation{MethodOrAction: http.MethodDelete, Path: deleted.path}); w.Code != http.StatusConflict {
		s.t.Errorf("deleting an undecided saga returned %d: %s", w.Code, w.Body)
	}
	s.request(http.MethodDelete, deleted.path+"?force=true", nil)
}

func continueAfterRollback(s *scenarioRun) {
	booking := s.book("catch")
	s.wantStarts("reserve release refund apologize")
	s.want(booking.path, jsonObject{"state": "completed", "result": "declined"})
}

// keepKeysForChild checks that the next job waits for the rollback of a cancelled job's child.
func keepKeysForChild(s *scenarioRun) {
	for _, key := range []jsonObject{{"ordering_key": "room"}, {"concurrency": []jsonObject{{"key": "room", "limit": 1}}}} {
		parent := s.submit(newProgram(jsonObject{"name": "child", "invoke": jsonObject{"type": "booking", "payload": "wait"}}), key)
		time.Sleep(5 * time.Second)
		s.submit(newTask("next"), key)
		s.post(parent.path+"/cancel", nil)
		s.wantStarts("reserve release refund next")
	}
}
