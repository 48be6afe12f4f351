package simulation

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// keepLongerPause checks that a short pause does not end an earlier one that is longer or indefinite.
func keepLongerPause(s *scenarioRun) {
	s.put("/v1/schedules/spare", jsonObject{"expressions": "@yearly", "template": newTask("tick")})
	s.put("/v1/types/spare", jsonObject{})
	s.put("/v1/limits/spare", jsonObject{"concurrency": 1})
	delayed := s.submit(newTask("delayed"), jsonObject{"delay": "1d"})

	for _, target := range []struct{ path, pause, resume, reasonField string }{
		{"/v1/queues/spare", "/pause", "/resume", "reason"},
		{"/v1/types/spare", "/pause", "/resume", "pause_reason"},
		{"/v1/limits/spare", "/pause", "/resume", "paused"},
		{"/v1/schedules/spare", "/pause", "/resume", "pause_reason"},
		{delayed.path, "/pause", "/resume", "paused"},
		{"/v1/agents/" + mainAgent, "/cordon", "/uncordon", "cordoned"},
	} {
		pause := func(body jsonObject) { s.post(target.path+target.pause, body) }
		pause(jsonObject{"for": "1m", "reason": "initial"})
		for _, longer := range []jsonObject{{"for": "1h", "reason": "timed"}, {"reason": "indefinite"}} {
			pause(longer)
			pause(jsonObject{"for": "1s", "reason": "brief"})
			time.Sleep(2 * time.Second)
			s.want(target.path, jsonObject{target.reasonField: containing(encodeJSON(longer["reason"]))})
		}

		s.post(target.path+target.resume, nil)
	}
}

// drainDuringTimedCordon checks that a drained agent gets no jobs when its earlier cordon expires.
func drainDuringTimedCordon(s *scenarioRun) {
	const path = "/v1/agents/drained"
	s.startExtraAgent("drained", func(a *agent.Agent) {
		agent.Handle(a, "spare", func(context.Context, *agent.Job[any]) (any, error) { return true, nil })
	})
	s.post(path+"/cordon", jsonObject{"for": "2s"})
	s.post(path+"/drain", nil)

	time.Sleep(5 * time.Second)
	s.want(path, jsonObject{"cordoned": jsonObject{"reason": "drained", "until": nil}})
}
