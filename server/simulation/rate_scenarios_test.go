package simulation

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

func onceAnHour(key string) jsonObject {
	return jsonObject{"rate": []job.Rate{{Key: key, N: 1, Per: job.Hour}}}
}

// resumeUnderRateLimit checks that a job which has used up its rate continues after each kind of wait, whether
// or not the wait is long enough to suspend the job.
func resumeUnderRateLimit(s *scenarioRun) {
	slowChild := task.Definition[time.Duration, bool]{Type: "slow-child"}
	s.startExtraAgent("resumer", func(a *agent.Agent) {
		agent.Handle(a, slowChild.Type, func(_ context.Context, j *agent.Job[time.Duration]) (bool, error) {
			time.Sleep(j.Args)
			return true, nil
		})
		agent.Handle(a, "resume", func(ctx context.Context, j *agent.Job[time.Duration]) (any, error) {
			if err := agent.Sleep(ctx, "sleep", j.Args); err != nil {
				return nil, err
			}
			if _, err := agent.Invoke(ctx, "child", slowChild.With(j.Args)); err != nil {
				return nil, err
			}
			return agent.WaitFor(ctx, "approval", "go")
		})
	})

	for _, wait := range []time.Duration{time.Millisecond, 10 * time.Second} {
		key := "resume-" + wait.String()
		resumed := s.submit(jsonObject{"type": "resume", "payload": wait}, onceAnHour(key))
		next := s.submit(newTask("next"), onceAnHour(key))
		time.Sleep(30 * time.Second)
		s.want(resumed.path, jsonObject{"steps": jsonObject{"waits": containing("approval")}})

		s.post("/v1/limits/"+key+"/pause", nil)
		s.post(resumed.path+"/signals/go", true)
		s.wantState("pending", resumed)
		s.want(resumed.path+"/explain", jsonObject{"reasons": containing("has been paused")})
		s.want("/v1/limits/"+key, jsonObject{"usage": jsonObject{"waiting": 2}})

		s.post("/v1/limits/"+key+"/resume", nil)
		s.wantState("completed", resumed)
		s.wantState("pending", next)
		s.post(next.path+"/cancel", nil)
	}
}

// payRateForNewStarts checks that a job which has resumed for free pays for its next start.
func payRateForNewStarts(s *scenarioRun) {
	s.startExtraAgent("restarter", func(a *agent.Agent) {
		agent.Handle(a, "restart", func(ctx context.Context, j *agent.Job[string]) (any, error) {
			if err := agent.Sleep(ctx, "sleep", 10*time.Second); err != nil {
				return nil, err
			}

			s.noteStart(j.Args)
			switch j.Args {
			case "snooze":
				return nil, agent.Snooze(time.Second)
			case "continue":
				return nil, j.ContinueAsNew(ctx, j.Args)
			}
			return nil, errors.New("planned failure")
		})
	})

	for _, ending := range []string{"snooze", "continue", "fail"} {
		restarted := s.submit(jsonObject{"type": "restart", "payload": ending}, onceAnHour(ending))
		time.Sleep(time.Minute)
		s.wantStarts(ending)
		s.want(restarted.path+"/explain", jsonObject{"reasons": containing("rate limit " + ending + " has been reached")})
		s.post(restarted.path+"/cancel", nil)
	}

	cancelled := s.submit(jsonObject{"type": "restart", "payload": "cancelled"}, onceAnHour("cancelled"))
	s.post(cancelled.path+"/cancel", nil)
	s.post(cancelled.path+"/retry", nil)
	time.Sleep(time.Minute)
	s.wantState("pending", cancelled)
	s.post(cancelled.path+"/cancel", nil)
}
