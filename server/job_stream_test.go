package server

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
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestJobStream follows jobs over real connections.
func TestJobStream(t *testing.T) {
	t.Parallel()
	s := startNode(t, Config{})
	c, err := client.New(client.Config{Addrs: []string{s.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	step := make(chan struct{})
	runAgent(t, c, s.URL(), "a", func(a *agent.Agent) {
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
	submit := func(typ string, payload any) job.ID {
		t.Helper()
		j, err := c.Submit(t.Context(), api.Submission{Type: typ, Payload: payload})
		if err != nil {
			t.Fatal(err)
		}
		return j.ID
	}

	t.Run("all of it, in order", func(t *testing.T) {
		id := submit("story", nil)
		var got, ids []string
		for p, err := range c.Watch(t.Context(), id, client.WatchOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			if len(got) == 0 { // it is watched: the handler may go on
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
		want = append(want, "2 completed")
		// A part comes after the lines before it; later lines may overtake it.
		for i, x := range got {
			if strings.Contains(x, "raw") || strings.Contains(x, "line") {
				continue
			}
			if n := strings.TrimPrefix(x, x[:min(2, len(x))]); len(n) == 1 && slices.Index(got, x[:2]+"line "+n) > i {
				t.Errorf("%q came before its line: %q", x, got)
			}
		}
		sorted := func(l []string) []string { return slices.Sorted(slices.Values(l)) }
		if !slices.Equal(sorted(got), sorted(want)) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		// It goes on after each part with what follows it.
		for i := 1; i < len(ids)-1; i++ {
			var rest []string
			for p, err := range c.Watch(t.Context(), id, client.WatchOptions{After: ids[i]}) {
				if err != nil {
					t.Fatal(err)
				}
				rest = append(rest, describePart(&p))
			}
			if !slices.Equal(sorted(rest), sorted(got[i+1:])) {
				t.Errorf("after %s: %q, want %q", ids[i], rest, got[i+1:])
			}
		}
	})
	t.Run("raw bytes, more than is kept", func(t *testing.T) {
		const parts = 300
		id := submit("flood-after-first", parts)
		out, err := c.Output(t.Context(), id, client.WatchOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		slow := make(chan error, 1)
		go func() { // another one, who leaves in the middle
			other, err := c.Output(t.Context(), id, client.WatchOptions{})
			if err == nil {
				_, err = io.CopyN(io.Discard, other, 5_000_000)
				err = errors.Join(err, other.Close())
			}
			slow <- err
		}()
		buf := make([]byte, 100_000)
		for i := range parts {
			if _, err := io.ReadFull(out, buf); err != nil || buf[0] != byte(i) || buf[len(buf)-1] != byte(i) {
				t.Fatalf("part %d begins with %d, %v", i, buf[0], err)
			}
			// Output returns before the reader is attached to the attempt. The first part proves that it is.
			if i == 0 {
				step <- struct{}{}
			}
		}
		if n, err := out.Read(buf); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("%d bytes more, %v", n, err)
		}
		if err := <-slow; err != nil {
			t.Error(err)
		}
	})
	t.Run("who comes late is told what is missing", func(t *testing.T) {
		id := submit("flood", 50)
		step <- struct{}{}
		if _, err := c.Wait(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		var missing, read int64
		for p, err := range c.Watch(t.Context(), id, client.WatchOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			missing += p.Missing
			read += int64(len(p.DataBytes))
		}
		if read < 900_000 || missing+read != 50*100_000 {
			t.Errorf("%d bytes were there and %d missing", read, missing)
		}
	})
}

// describePart is a part in a few words: the attempt and what there is.
func describePart(p *api.JobPart) string {
	text := fmt.Sprint(p.Attempt, " ")
	switch {
	case p.Line != nil:
		return text + p.Line.Text
	case p.End != nil:
		return text + p.End.State.String()
	case p.Missing > 0:
		return text + "missing"
	case p.State != 0:
		return text + "is " + p.State.String()
	}
	return text + string(p.Data) + string(p.DataBytes)
}
