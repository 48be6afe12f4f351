package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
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

func replaceOutputTwice(s *scenarioRun) {
	j := s.submitScript(func(ctx context.Context, j *agent.Job[string]) error {
		_, err := agent.Step(ctx, "answer", func(context.Context) (any, error) { return nil, j.Send(j.Attempt) })
		return errors.Join(err, failingStep(ctx))
	})
	s.post(j.path+"/retry", jsonObject{"from": "answer"})
	s.post(j.path+"/retry", jsonObject{"from": "answer"})
	s.wantOutput(j, "3")
}

func evictOldOutput(s *scenarioRun) {
	large := strings.Repeat("x", job.MaxStoredOutputBytes/16)
	j := s.submitScript(func(_ context.Context, j *agent.Job[string]) (err error) {
		for range 17 {
			err = errors.Join(err, j.Send(large))
		}
		return err
	})
	const quotesAndNewline = 3
	s.wantOutput(j, strconv.Itoa(len(large)+quotesAndNewline)+strings.Repeat(` "`+large+`"`, 16))
	s.request(http.MethodDelete, j.path, nil)
}

// deleteOutputAndLog deletes a job whose output and log share the tables of chunks.
func deleteOutputAndLog(s *scenarioRun) {
	j := s.submitScript(func(_ context.Context, j *agent.Job[string]) error {
		for range 20 {
			j.Logf("%s", strings.Repeat("x", 1000))
		}
		return j.Send("value")
	})
	s.wantOutput(j, `"value"`)
	s.request(http.MethodDelete, j.path, nil)
}

// sendAfterResult checks that a log line is stored even if it follows the attempt's result.
func sendAfterResult(s *scenarioRun) {
	j := s.submitRaw(nil,
		jsonObject{"chunk": jsonObject{"data": "early"}},
		jsonObject{"result": jsonObject{"outcome": "completed"}},
		jsonObject{"log": jsonObject{"lines": []jsonObject{{"seq": 1, "level": "info", "text": "late"}}}},
	)
	s.wantOutput(j, `"early"`)
	s.want(j.path+"/logs", jsonObject{"lines": containing("late")})
}

// trimOutput checks that a job loses its output if the database is too large, and only its idempotency key keeps it.
func trimOutput(s *scenarioRun) {
	j := s.submitScript(func(_ context.Context, j *agent.Job[string]) error { return j.Send("value") }, jsonObject{"idempotency_key": "kept"})
	noise := make([]byte, 20_000) // repeating it fills the database, but keeps the frozen log small
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	filler := jsonObject{"type": "orphan", "payload_bytes": noise}
	s.post("/v1/jobs/batch?atomic=true", slices.Repeat([]jsonObject{filler}, 60))
	s.submit(jsonObject{"type": "work", "payload": jsonObject{"do": "result", "size": 800_000}}) // half of the limit is reserved for history
	s.request(http.MethodPatch, "/v1/settings", jsonObject{"retention_size": "1MiB"})
	time.Sleep(7 * time.Minute) // the size limit spares work for five minutes
	s.want(j.path, jsonObject{"trimmed": true})
}
