package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// outputWork identifies jobs with stored output. Those that have finished have longRetention.
type outputWork struct {
	// Waiting, Completed and Cancelled have reached the wait of runChat. Cancelled has reached it
	// twice, because it was retried from the step "draft".
	Waiting   job.ID `json:"waiting"`
	Completed job.ID `json:"completed"`
	Cancelled job.ID `json:"cancelled"`
	// Stopped has sent a JSON value and raw bytes, and waits for the signal "go".
	Stopped job.ID `json:"stopped"`
	// Notes have completed with one value each. They are large enough for the node to pack them into a segment.
	Notes []job.ID `json:"notes"`
}

func handleOutput(a *agent.Agent, build string) {
	agent.Handle(a, "chat", func(ctx context.Context, j *agent.Job[bool]) (string, error) { return build, runChat(ctx, j, build) })
	agent.Handle(a, "note", func(_ context.Context, j *agent.Job[any]) (string, error) { return build, j.Send("note " + build) })
	agent.Handle(a, "download", func(ctx context.Context, j *agent.Job[any]) (string, error) {
		_, err := agent.Step(ctx, "send", func(context.Context) (any, error) {
			return nil, errors.Join(j.Send("header "+build), j.Send([]byte("raw")))
		})
		if err != nil {
			return "", err
		}
		if _, err := agent.WaitFor(ctx, "wait", "go"); err != nil {
			return "", err
		}
		return build, nil
	})
}

// runChat keeps output with a continuation, two steps and a checkpoint. Each attempt replaces the value
// that follows those. The payload reports whether the job has continued as new.
func runChat(ctx context.Context, j *agent.Job[bool], build string) error {
	send := func(text string) error { return j.Send(text + " " + build) }
	if !j.Args {
		if err := send("intro"); err != nil {
			return err
		}
		return j.ContinueAsNew(ctx, true)
	}

	for _, step := range []string{"greeting", "draft"} {
		if _, err := agent.Step(ctx, step, func(context.Context) (any, error) { return nil, send(step) }); err != nil {
			return err
		}
	}
	if j.LastCheckpoint == nil {
		if err := errors.Join(send("row"), j.Checkpoint(ctx, []byte("row"))); err != nil {
			return err
		}
	}

	if err := send("prompt"); err != nil {
		return err
	}
	_, err := agent.WaitFor(ctx, "wait", "go")
	return err
}

func createOutput(t *testing.T, c *client.Client) outputWork {
	waiting := func(jobType string) job.ID {
		id := submit(t, c, api.Submission{Type: jobType, Payload: false, Retention: longRetention})
		waitForSignalWait(t, c, id)
		return id
	}
	cancel := func(id job.ID) {
		_, err := c.Jobs.Cancel(t.Context(), id, "for a later retry")
		check(t, err)
	}
	work := outputWork{
		Waiting:   waiting("chat"),
		Completed: waiting("chat"),
		Cancelled: waiting("chat"),
		Stopped:   waiting("download"),
	}

	signalGo(t, c, work.Completed)
	wantResult(t, c, work.Completed, "old")

	cancel(work.Cancelled)
	retryFromDraft(t, c, work.Cancelled)
	cancel(work.Cancelled)

	for range 8 {
		work.Notes = append(work.Notes, submit(t, c, api.Submission{Type: "note", Payload: strings.Repeat("note", 4000), Retention: longRetention}))
	}
	for _, id := range work.Notes {
		wantResult(t, c, id, "old")
	}
	return work
}

func retryFromDraft(t *testing.T, c *client.Client, id job.ID) {
	_, err := c.Jobs.RetryWith(t.Context(), id, api.JobRetryRequest{From: "draft"})
	check(t, err)
	waitForSignalWait(t, c, id)
}

func checkOutput(t *testing.T, c *client.Client, work outputWork) {
	const frozen = `"intro old" "greeting old" "draft old" "row old" "prompt old"`
	wantOutput(t, c, work.Completed, frozen)
	wantOutput(t, c, work.Cancelled, frozen)
	for _, id := range work.Notes {
		wantOutput(t, c, id, `"note old"`)
	}

	signalGo(t, c, work.Waiting)
	wantResult(t, c, work.Waiting, "new")
	wantOutput(t, c, work.Waiting, `"intro old" "greeting old" "draft old" "row old" "prompt new"`)

	retryFromDraft(t, c, work.Cancelled)
	signalGo(t, c, work.Cancelled)
	wantResult(t, c, work.Cancelled, "new")
	wantOutput(t, c, work.Cancelled, `"intro old" "greeting old" "draft new" "row new" "prompt new"`)

	signalGo(t, c, work.Stopped)
	wantResult(t, c, work.Stopped, "new")
	wantOutput(t, c, work.Stopped, `"header old" (3 bytes missing)`)
}

// wantOutput checks the output that a new reader of a finished job receives.
func wantOutput(t *testing.T, c *client.Client, id job.ID, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var parts []string
	for part, err := range c.Jobs.Watch(ctx, id, client.WatchOptions{}) {
		check(t, err)
		switch {
		case part.Data != nil:
			parts = append(parts, string(part.Data))
		case part.Missing > 0:
			parts = append(parts, fmt.Sprintf("(%d bytes missing)", part.Missing))
		}
	}
	if got := strings.Join(parts, " "); got != want {
		t.Errorf("job %d has the output %s, want %s", id, got, want)
	}
}
