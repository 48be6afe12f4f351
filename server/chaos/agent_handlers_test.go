//go:build linux

package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	// callJobType is the job type used for calls. outputJobType is the job type of the jobs that
	// stream output.
	callJobType   = "call"
	outputJobType = "output"
)

type callPayload struct {
	Token string `json:"token"`
	// PartCount is the number of reply parts that the handler streams before it returns its result.
	// SleepSteps is how long the handler sleeps, in units of sleepStepDuration.
	PartCount  int `json:"parts,omitempty"`
	SleepSteps int `json:"steps,omitempty"`
}

// callPart is either a streamed part of a reply or the call's final result. PartNumber starts at 1
// for streamed parts, and is 0 for the final result.
type callPart struct {
	Token      string `json:"token"`
	Agent      string `json:"agent"`
	PartNumber int    `json:"n,omitempty"`
}

// activityRecord is a line in an agent's activity log. That log has entries for agent calls and
// twin updates.
type activityRecord struct {
	Agent string `json:"a"`
	PID   int    `json:"r"`
	// Kind says what happened:
	//   - "begin" or "end": a call's handler started or returned.
	//   - "twin": the agent applied a desired state.
	//   - "told": the agent wrote a counter to its twin's reported state, and the cluster
	//     acknowledged the write.
	Kind            string   `json:"w"`
	CallToken       string   `json:"c,omitempty"`
	Desired         job.JSON `json:"d,omitempty"`
	ReportedCounter int      `json:"n,omitempty"`
}

// activityLog appends records to a file, with one write per line.
type activityLog struct {
	agentID string
	mu      sync.Mutex
	f       *os.File
}

func (l *activityLog) write(r activityRecord) {
	r.Agent, r.PID = l.agentID, os.Getpid()
	line, err := json.Marshal(r)
	if err != nil {
		panic(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := l.f.Write(append(line, '\n')); err != nil {
		panic(err)
	}
}

// registerHandlers registers the handlers that serve calls, stream output and apply the twin's
// desired state.
func (l *activityLog) registerHandlers(a *agent.Agent) {
	agent.Handle(a, callJobType, func(ctx context.Context, j *agent.Job[callPayload]) (callPart, error) {
		p := j.Args
		l.write(activityRecord{Kind: "begin", CallToken: p.Token})
		defer l.write(activityRecord{Kind: "end", CallToken: p.Token})
		for n := range p.PartCount {
			if err := j.Send(callPart{Token: p.Token, Agent: l.agentID, PartNumber: n + 1}); err != nil {
				return callPart{}, err
			}
		}
		for range p.SleepSteps {
			if !ctxutil.Sleep(ctx, sleepStepDuration) {
				return callPart{}, context.Cause(ctx)
			}
		}
		return callPart{Token: p.Token, Agent: l.agentID}, nil
	})
	agent.Handle(a, outputJobType, func(ctx context.Context, j *agent.Job[outputPayload]) (struct{}, error) {
		for line := 0; line < j.Args.LineCount; {
			n := min(1+rand.IntN(j.Args.MaxLinesPerChunk), j.Args.LineCount-line)
			if err := j.Send(expectedOutput(j.ID, j.Attempt, int64(line)*outputLineBytes, n*outputLineBytes)); err != nil {
				return struct{}{}, err
			}
			if line += n; !ctxutil.Sleep(ctx, time.Duration(j.Args.ChunkPauseMillis)*time.Millisecond) {
				return struct{}{}, context.Cause(ctx)
			}
		}
		return struct{}{}, nil
	})
	agent.Handle(a, valuesJobType, sendValues)
	recordedNumber := 0
	agent.HandleTwin(a, func(ctx context.Context, desired job.JSON) (job.JSON, error) {
		recordedNumber++
		if err := a.Report(ctx, map[string]int{fmt.Sprint("told-", os.Getpid()): recordedNumber}); err != nil {
			return nil, err
		}
		l.write(activityRecord{Kind: "told", ReportedCounter: recordedNumber})
		l.write(activityRecord{Kind: "twin", Desired: desired})
		return desired, nil
	})
}

// readActivity reads the activity logs of all agents.
func (ha *harness) readActivity() (out []activityRecord, err error) {
	for _, p := range ha.agents {
		f, err := os.Open(p.config.ActivityLogPath)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 2*job.MaxTwinStateBytes)
		for lines.Scan() {
			var r activityRecord
			if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
				continue // a killed process may leave an incomplete line
			}
			out = append(out, r)
		}
		if err := lines.Err(); err != nil {
			return nil, err
		}
	}
	return out, nil
}
