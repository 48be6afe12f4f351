package featuretest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// startStreamingAgent starts a node and an agent whose handlers pause until the test sends to the channel.
func startStreamingAgent(sim *simtest.Cluster) (*client.Client, chan<- struct{}) {
	c := sim.StartStandalone().Client
	step := make(chan struct{})
	sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
		agent.Handle(a, "story", func(_ context.Context, j *agent.Job[job.JSON]) (string, error) {
			<-step
			for i := range 3 {
				j.Logf("line %d", i)
				if err := j.Send(i); err != nil {
					return "", err
				}
				if err := j.Send(fmt.Appendf(nil, "raw %d", i)); err != nil {
					return "", err
				}
			}
			if j.Attempt == 1 {
				return "", agent.RetryAfter(errors.New("once more"), time.Millisecond)
			}
			<-step
			return "done", nil
		})
		for typ, pauseAt := range map[string]int{"flood": 0, "flood-after-first": 1} {
			agent.Handle(a, typ, func(_ context.Context, j *agent.Job[int]) (string, error) {
				part := make([]byte, 100_000)
				for i := range j.Args {
					if i == pauseAt {
						<-step
					}
					part := bytes.Clone(part)
					part[0], part[len(part)-1] = byte(i), byte(i)
					if err := j.Send(part); err != nil {
						return "", err
					}
				}
				return "done", nil
			})
		}
	})
	return c, step
}

func TestJobStreamHasAllPartsInOrder(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, step := startStreamingAgent(sim)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "story"}))(t).ID
		var got, ids []string
		for p, err := range c.Jobs.Watch(t.Context(), id, client.WatchOptions{}) {
			mustSucceed(t, err)
			if len(got) == 0 { // the first part shows that Watch is attached, so let the handler continue
				step <- struct{}{}
			}
			if p.State == 0 {
				got, ids = append(got, describePart(&p)), append(ids, p.ID)
			} else if len(got) == 0 {
				got, ids = append(got, "begins"), append(ids, p.ID)
			}
			if describePart(&p) == "1 raw 2" || describePart(&p) == "2 raw 2" {
				go func() { step <- struct{}{} }()
			}
		}
		want := []string{"begins"}
		for attempt := 1; attempt <= 2; attempt++ {
			for i := range 3 {
				want = append(want, fmt.Sprintf("%d line %d", attempt, i), fmt.Sprintf("%d %d", attempt, i), fmt.Sprintf("%d raw %d", attempt, i))
			}
		}
		want = append(want, "1 discard", "2 completed")
		// An output chunk must arrive after the log lines that were written before it. The reverse
		// is not guaranteed: a log line may overtake a chunk that was written earlier.
		for i, x := range got {
			if strings.Contains(x, "raw") || strings.Contains(x, "line") {
				continue
			}
			if n := strings.TrimPrefix(x, x[:min(2, len(x))]); len(n) == 1 && slices.Index(got, x[:2]+"line "+n) > i {
				t.Errorf("%q arrived before its log line: %q", x, got)
			}
		}
		sorted := func(l []string) []string { return slices.Sorted(slices.Values(l)) }
		if !slices.Equal(sorted(got), sorted(want)) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		// Resuming after any part returns exactly the remaining parts.
		for i := 1; i < len(ids)-1; i++ {
			var rest []string
			for p, err := range c.Jobs.Watch(t.Context(), id, client.WatchOptions{After: ids[i]}) {
				mustSucceed(t, err)
				rest = append(rest, describePart(&p))
			}
			if !slices.Equal(sorted(rest), sorted(got[i+1:])) {
				t.Errorf("after %s: got %q, want %q", ids[i], rest, got[i+1:])
			}
		}
	})
}

func TestJobStreamCarriesMoreThanIsRetained(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, step := startStreamingAgent(sim)
		parts := testenv.NormalOrLong(60, 300)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "flood-after-first", Payload: parts}))(t).ID
		out, err := c.Jobs.Output(t.Context(), id, client.WatchOptions{})
		mustSucceed(t, err)
		defer out.Close()
		// A second reader attaches before the handler continues, and disconnects partway through.
		other := succeeds(c.Jobs.Output(t.Context(), id, client.WatchOptions{}))(t)
		succeeds(io.CopyN(io.Discard, other, 1))(t)
		slow := make(chan error, 1)
		go func() {
			_, err := io.CopyN(io.Discard, other, 3_000_000)
			slow <- errors.Join(err, other.Close())
		}()
		buf := make([]byte, 100_000)
		for i := range parts {
			if _, err := io.ReadFull(out, buf); err != nil || buf[0] != byte(i) || buf[len(buf)-1] != byte(i) {
				t.Fatalf("part %d has the wrong content: first byte %d, error %v", i, buf[0], err)
			}
			// Let the handler continue only after the first part has arrived. The Output call
			// returns before the reader is attached to the attempt, so the first part is the
			// earliest proof that it is attached.
			if i == 0 {
				step <- struct{}{}
			}
		}
		if n, err := out.Read(buf); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("got %d extra bytes, %v; want EOF", n, err)
		}
		if err := <-slow; err != nil {
			t.Error(err)
		}
	})
}

func TestJobStreamReportsMissingBytes(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, step := startStreamingAgent(sim)
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "flood", Payload: 50}))(t).ID
		step <- struct{}{}
		succeeds(c.Wait(t.Context(), id))(t)
		var missing, read int64
		for p, err := range c.Jobs.Watch(t.Context(), id, client.WatchOptions{}) {
			mustSucceed(t, err)
			missing += p.Missing
			read += int64(len(p.DataBytes))
		}
		if read < 900_000 || missing+read != 50*100_000 {
			t.Errorf("got %d bytes read and %d missing, want at least 900000 read and 5000000 in total", read, missing)
		}
	})
}

// describePart returns the attempt number and the content of a part as a short string.
func describePart(p *api.JobPart) string {
	text := fmt.Sprint(p.Attempt, " ")
	switch {
	case p.Line != nil:
		return text + p.Line.Text
	case p.Discard > 0:
		return text + "discard"
	case p.End != nil:
		return text + p.End.State.String()
	case p.Missing > 0:
		return text + "missing"
	case p.State != 0:
		return text + "is " + p.State.String()
	}
	return text + string(p.Data) + string(p.DataBytes)
}

func TestRawOutputEndsCleanlyOnlyIfComplete(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, ctx := sim.StartStandalone().Client, t.Context()
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			// The payload has the number of parts for each attempt. Only the last attempt completes.
			agent.Handle(a, "dump", func(_ context.Context, j *agent.Job[[]int]) (_ any, err error) {
				for range j.Args[j.Attempt-1] {
					err = j.Send(make([]byte, 100_000))
				}
				if j.Attempt < len(j.Args) {
					err = agent.RetryAfter(errors.New("once more"), time.Second)
				}
				return nil, err
			})
		})
		for _, tt := range []struct {
			name     string
			parts    []int
			complete bool
		}{
			{"retried before any output", []int{0, 1}, true},
			{"retried after some output", []int{1, 1}, false},
			{"failed without output", []int{0, 0, 0}, false},
			{"start no longer buffered", []int{30}, false},
		} {
			id := succeeds(c.Submit(ctx, api.Submission{Type: "dump", Payload: tt.parts, MaxAttempts: 2}))(t).ID
			succeeds(c.Wait(ctx, id))(t)
			out := succeeds(c.Jobs.Output(ctx, id, client.WatchOptions{Attempt: 1}))(t)
			if n, err := io.Copy(io.Discard, out); (err == nil) != tt.complete || tt.complete && n != 100_000 {
				t.Errorf("%s: got %d bytes and the error %v", tt.name, n, err)
			}
			mustSucceed(t, out.Close())
		}

		// A reader that connects during a backoff receives the attempt's output before the state.
		id := succeeds(c.Submit(ctx, api.Submission{Type: "dump", Payload: []int{1, 1}}))(t).ID
		time.Sleep(time.Second / 2)
		for p, err := range c.Jobs.Watch(ctx, id, client.WatchOptions{}) {
			mustSucceed(t, err)
			equal(t, len(p.DataBytes), 100_000)
			break
		}
	})
}
