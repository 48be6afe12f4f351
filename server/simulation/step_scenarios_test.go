package simulation

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// sleepOrRace waits for an hour, in a race if kind is "race". It returns the race's winner.
func sleepOrRace(ctx context.Context, kind string) (string, error) {
	if kind != "race" {
		return "slept", agent.Sleep(ctx, "wait", time.Hour)
	}
	return agent.Race(ctx, "wait", agent.Branches{"signal": agent.Signal("go", new(any)), "timer": agent.Timer(time.Hour)})
}

func promoteWaitingJobs(s *scenarioRun) {
	s.startExtraAgent("waiter", func(a *agent.Agent) {
		agent.Handle(a, "wait", func(ctx context.Context, j *agent.Job[string]) (string, error) { return sleepOrRace(ctx, j.Args) })
	})

	for _, wait := range []struct{ kind, result string }{{"sleep", "slept"}, {"race", "timer"}} {
		waiting := s.submit(jsonObject{"type": "wait", "payload": wait.kind})
		s.wantState("scheduled", waiting)
		s.post(waiting.path+"/promote", nil)
		s.want(waiting.path, jsonObject{"state": "completed", "result": wait.result})
	}
}

// retryDivergedJobs checks that a step which was renamed during a wait runs again only on request.
func retryDivergedJobs(s *scenarioRun) {
	var stepName atomic.Pointer[string]
	s.startExtraAgent("renamer", func(a *agent.Agent) {
		agent.Handle(a, "renamed", func(ctx context.Context, j *agent.Job[string]) (string, error) {
			name := *stepName.Load()
			_, err := agent.Step(ctx, name, func(context.Context) (bool, error) {
				s.noteStart(name)
				return true, nil
			})
			if err != nil {
				return "", err
			}
			return sleepOrRace(ctx, j.Args)
		})
	})

	diverged := jsonObject{"state": "failed", "error": jsonObject{"kind": job.DivergedKind}}
	for _, kind := range []string{"sleep", "race"} {
		stepName.Store(new("charge"))
		renamed := s.submit(jsonObject{"type": "renamed", "payload": kind})
		stepName.Store(new("payment"))
		s.post(renamed.path+"/promote", nil)
		s.want(renamed.path+"?wait=1m", diverged)
		s.post(renamed.path+"/retry", nil)
		s.want(renamed.path+"?wait=1m", diverged)
		s.wantStarts("charge")

		s.post(renamed.path+"/retry", jsonObject{"use_recorded": true})
		s.wantStarts("payment")
		s.wantState("completed", renamed)
	}
}

// retryWaitingJobFromStep checks that a retry from a step discards the wait that followed the step.
func retryWaitingJobFromStep(s *scenarioRun) {
	waiting := s.submit(newProgram(jsonObject{"name": "child", "invoke": newTask("child")}, jsonObject{"name": "wait", "signal": "go"}))
	s.post(waiting.path+"/cancel", nil)
	s.post(waiting.path+"/retry", jsonObject{"from": "child"})
	s.wantStarts("child child")

	s.post(waiting.path+"/signals/go", nil)
	s.wantState("completed", waiting)
}

// continueAfterRace runs a job that waits for a step's backoff and for a race, and then continues as new; see runSaga.
func continueAfterRace(s *scenarioRun) {
	saga := s.submit(jsonObject{"type": "work", "retry": jsonObject{"backoff": "fixed", "initial": "1h"}, "payload": jsonObject{"do": "saga"}})
	s.wantState("scheduled", saga)
	s.post(saga.path+"/promote", nil)

	time.Sleep(5 * time.Second)
	s.want(saga.path, jsonObject{"state": "completed", "steps": jsonObject{"continuations": 1}})
}
