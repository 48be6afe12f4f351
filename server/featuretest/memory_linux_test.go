//go:build long

package featuretest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestLowMemoryManyAgents(t *testing.T) {
	n := newLowMemoryNode(t)
	one := submissionJSON("echo", job.MaxPayloadBytes)
	runConcurrently(largeJobCount/4, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	for i := range 4 {
		a, err := agent.New(agent.Config{Addrs: []string{"http://" + n.httpAddr}, ID: fmt.Sprintf("a%d", i), Slots: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		agent.Handle(a, "echo", func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
			for range 4 {
				j.Logf("%s", strings.Repeat("y", 60_000))
			}
			return j.Args, nil
		})
		all.Go(func() { _ = a.Run(ctx) })
	}
	runConcurrently(largeJobCount/8, 8, func(int) { n.postAndRecordOutcome(t.Context(), "/v1/jobs", one) })
	open := slices.Clone(n.ackedJobIDs)
	n.testCluster.eventually("all jobs have finished", func() (bool, string) {
		for len(open) > 0 {
			n.requireAlive("while agents run jobs")
			j, err := n.client.Jobs.Get(timeoutContext(t), open[0])
			if err != nil || !j.State.Terminal() {
				break
			}
			if j.State != job.Completed || len(j.Result) != job.MaxPayloadBytes {
				t.Errorf("job %d is %s, with a result of %d bytes", j.ID, j.State, len(j.Result))
			}
			open = open[1:]
		}
		return len(open) == 0, fmt.Sprint(len(open), " jobs are unfinished")
	})
	cancel()
	all.Wait()
	n.restartAndCheckSurvived()
}

// TestLowMemoryResidentRows creates many rows that always stay in memory: schedules with large
// payloads, and agents with large labels that connect only once.
func TestLowMemoryResidentRows(t *testing.T) {
	n := newLowMemoryNode(t)
	full := func(err error) bool {
		e, ok := errors.AsType[*client.Error](err)
		return ok && e.Code == "resident_memory_full"
	}
	accepted := 0
	payload := json.RawMessage(randomPayload(job.MaxPayloadBytes))
	for i := range 60 {
		_, err := n.client.Schedules.Put(timeoutContext(t), fmt.Sprintf("s%d", i), api.ScheduleDefinition{
			Expressions: []string{"@daily"}, Template: api.ScheduleTemplate{Type: "none", Payload: payload},
		}, client.Precondition{})
		if err == nil {
			accepted++
		} else if !full(err) {
			t.Fatal(err)
		}
	}
	if accepted < 10 || accepted == 60 {
		t.Errorf("%d schedules of 1 MiB were accepted, want 10 to 59", accepted)
	}
	for i := range 4 {
		if err := n.client.Schedules.Delete(timeoutContext(t), fmt.Sprintf("s%d", i), client.Precondition{}); err != nil {
			t.Fatal(err)
		}
	}

	labels := map[string]string{}
	for i := range 55 {
		labels[fmt.Sprint("label-", i)] = strings.Repeat("x", job.MaxLabelValueBytes)
	}
	var rejected atomic.Int64
	runConcurrently(260, 8, func(i int) {
		// A rejected agent keeps trying to connect, so stop the agent as soon as it logs the
		// rejection.
		ctx, cancel := context.WithCancel(timeoutContext(t))
		defer cancel()
		log := onAgentRejectedWriter(func() { rejected.Add(1); cancel() })
		a, err := agent.New(agent.Config{
			Addrs: []string{"http://" + n.httpAddr}, ID: fmt.Sprint("once-", i), Labels: labels,
			Hooks: agent.Hooks{Connected: func(string) { cancel() }}, Log: slog.New(slog.NewTextHandler(log, nil)),
		})
		if err != nil {
			t.Error(err)
			return
		}
		agent.Handle(a, "none", func(context.Context, *agent.Job[job.JSON]) (job.JSON, error) { return nil, nil })
		_ = a.Run(ctx)
	})
	if rejected.Load() == 0 {
		t.Error("260 agents with 55 KiB of labels each were accepted, although there is room for 12 MiB")
	}
	if _, err := n.client.Submit(timeoutContext(t), api.Submission{Type: "none"}); err != nil {
		t.Error("a small job was rejected: ", err)
	}
	n.stop()
	n.start()
	n.checkWithinMemory("after a restart")
}

// onAgentRejectedWriter adapts a callback to an io.Writer for an agent's log. The callback runs
// when the agent logs that the cluster rejected it for lack of memory.
type onAgentRejectedWriter func()

func (rejected onAgentRejectedWriter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("memory for definitions and keys is full")) {
		rejected()
	}
	return len(line), nil
}
