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
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	// callType is that of the handler that answers calls, outputType that of jobs that send output.
	callType   = "call"
	outputType = "output"
)

// question is the payload of a call.
type question struct {
	Token string `json:"token"`
	// Parts is how many parts the answer has besides its end, Steps how many steps of 50 ms it takes.
	Parts int `json:"parts,omitempty"`
	Steps int `json:"steps,omitempty"`
}

// said is a part of an answer, from 1 on, or its end.
type said struct {
	Token string `json:"token"`
	Agent string `json:"agent"`
	N     int    `json:"n,omitempty"`
}

// note is a line of what an agent did besides its jobs.
type note struct {
	Agent string `json:"a"`
	Run   int    `json:"r"` // the process
	// What is begin or end of a call, twin for a desired state that it has taken on, or told for a
	// number that the cluster has recorded in its twin.
	What    string   `json:"w"`
	Token   string   `json:"c,omitempty"`
	Desired job.JSON `json:"d,omitempty"`
	Number  int      `json:"n,omitempty"`
}

// notebook appends notes to a file, whole lines at a time.
type notebook struct {
	agent string
	mu    sync.Mutex
	f     *os.File
}

func (b *notebook) write(n note) {
	n.Agent, n.Run = b.agent, os.Getpid()
	line, err := json.Marshal(n)
	if err != nil {
		panic(err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, err := b.f.Write(append(line, '\n')); err != nil {
		panic(err)
	}
}

// answerCalls has an agent answer calls, send output, and become what its twin desires.
func (b *notebook) answerCalls(a *agent.Agent) {
	agent.Handle(a, callType, func(ctx context.Context, j *agent.Job[question]) (said, error) {
		q := j.Args
		b.write(note{What: "begin", Token: q.Token})
		defer b.write(note{What: "end", Token: q.Token})
		for n := range q.Parts {
			if err := j.Send(said{Token: q.Token, Agent: b.agent, N: n + 1}); err != nil {
				return said{}, err
			}
		}
		for range q.Steps {
			if !pauseFor(ctx, step) {
				return said{}, context.Cause(ctx)
			}
		}
		return said{Token: q.Token, Agent: b.agent}, nil
	})
	agent.Handle(a, outputType, func(ctx context.Context, j *agent.Job[sending]) (struct{}, error) {
		for line := 0; line < j.Args.Lines; {
			n := min(1+rand.IntN(j.Args.AtOnce), j.Args.Lines-line)
			if err := j.Send(outputOf(j.ID, j.Attempt, int64(line)*outputLine, n*outputLine)); err != nil {
				return struct{}{}, err
			}
			if line += n; !pauseFor(ctx, time.Duration(j.Args.Pause)*time.Millisecond) {
				return struct{}{}, context.Cause(ctx)
			}
		}
		return struct{}{}, nil
	})
	told := 0
	agent.HandleTwin(a, func(ctx context.Context, desired job.JSON) (job.JSON, error) {
		told++
		if err := a.Report(ctx, map[string]int{fmt.Sprint("told-", os.Getpid()): told}); err != nil {
			return nil, err
		}
		b.write(note{What: "told", Number: told})
		b.write(note{What: "twin", Desired: desired})
		return desired, nil
	})
}

// notes reads what the agents did besides their jobs.
func (e *env) notes() (out []note, err error) {
	for _, w := range e.workers {
		f, err := os.Open(w.setup.Notes)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 2*job.MaxTwin)
		for lines.Scan() {
			var n note
			if err := json.Unmarshal(lines.Bytes(), &n); err != nil {
				continue // the last line of a process that was killed
			}
			out = append(out, n)
		}
		if err := lines.Err(); err != nil {
			return nil, err
		}
	}
	return out, nil
}
