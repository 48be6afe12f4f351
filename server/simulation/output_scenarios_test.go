package simulation

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// runConversation sends output in every way that keeps or replaces it: before a continuation, in two steps,
// before a checkpoint and after it. The second attempt fails the job.
func runConversation(ctx context.Context, j *agent.Job[job.JSON], text string) error {
	say := func(step string) error {
		_, err := agent.Step(ctx, step, func(context.Context) (any, error) { return nil, j.Send(step + text) })
		return err
	}
	if err := say("first"); err != nil {
		return err
	}
	if j.Attempt == 1 {
		return j.ContinueAsNew(ctx, j.Payload)
	}
	if err := say("second"); err != nil {
		return err
	}
	if err := errors.Join(j.Send("row"), j.Checkpoint(ctx, nil), j.Send(j.Attempt)); err != nil {
		return err
	}
	if j.Attempt == 2 {
		return agent.Permanent(errors.New("planned permanent failure"))
	}
	return nil
}

// wantOutput checks what a finished job's stream has once no node buffers its output.
func (s *scenarioRun) wantOutput(j resource, want string) {
	s.t.Helper()
	time.Sleep(2 * time.Minute)
	var got []string
	for line := range strings.Lines(s.request("GET", j.path+"/stream", nil).Body.String()) {
		for _, field := range []string{`"data":`, `"missing":`} {
			if _, value, ok := strings.Cut(line, field); ok {
				got = append(got, strings.TrimSuffix(value, "}\n"))
			}
		}
	}
	if got := strings.Join(got, " "); got != want {
		s.t.Errorf("%s has the output %s, want %s", j.path, got, want)
	}
}

func replaceOutputFromStep(s *scenarioRun) {
	j := s.submit(jsonObject{"type": "work", "payload": jsonObject{"do": "converse"}})
	s.wantOutput(j, `"first" "first" "second" "row" 2`)
	s.post(j.path+"/retry", jsonObject{"from": "second"})
	s.wantOutput(j, `"first" "first" "second" "row" 3`)
}

func stopOutputAtRawBytes(s *scenarioRun) {
	j := s.submit(jsonObject{"type": "work", "payload": jsonObject{"do": "stream", "size": 3}})
	s.wantOutput(j, `"xxx" 9`)
}
