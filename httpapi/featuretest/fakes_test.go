package featuretest

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

type jobFilter = model.JobFilter

// localHub adapts a Hub for a standalone node.
type localHub struct{ *agentconn.Hub }

func (h localHub) StreamOutput(ctx context.Context, _ string, opts agentconn.OutputOptions, each func(*wire.Chunk) error) error {
	out := h.Hub.NewOutputReader(opts)
	defer out.Close()
	for {
		c, err := out.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = each(&c)
		}
		if err != nil {
			return err
		}
	}
}

func (h localHub) SendUserMessage(ctx context.Context, to *model.Agent, p *wire.AgentMessage) error {
	return h.Hub.SendUserMessage(ctx, to.Key(), p)
}

func (h localHub) ListenForUserMessages(ctx context.Context, _ string, agent model.Key, each func([]*wire.AgentMessage, int) error) error {
	l := h.Hub.ListenForUserMessages(agent)
	defer h.StopListening(l)
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-l.Ready():
			if posts, dropped := l.Take(); len(posts) > 0 {
				if err := each(posts, dropped); err != nil {
					return err
				}
			}
		}
	}
}

// fixedResultNode returns the same job for every command.
type fixedResultNode struct {
	jobID    job.ID
	logIndex uint64
}

func (n fixedResultNode) Propose(_ context.Context, items ...command.Item) ([]command.Result, error) {
	results := make([]command.Result, len(items))
	for i := range results {
		results[i] = command.Result{Index: n.logIndex, Job: n.jobID}
	}
	return results, nil
}

func (n fixedResultNode) ReadIndex(context.Context) (uint64, error) { return n.logIndex, nil }

func (fixedResultNode) LeaderlessFor() time.Duration { return 0 }

func (n fixedResultNode) Status() cluster.Status { return cluster.Status{Leader: "n1"} }

// discardWriter is a ResponseWriter for benchmarks.
type discardWriter struct {
	header http.Header
	status int
}

func (w *discardWriter) Header() http.Header         { return w.header }
func (w *discardWriter) WriteHeader(status int)      { w.status = status }
func (w *discardWriter) Write(b []byte) (int, error) { return len(b), nil }

type reusableBody struct{ *strings.Reader }

func (reusableBody) Close() error { return nil }

// newSubmitBenchRequest builds a POST /v1/jobs request as net/http would pass it to a handler.
func newSubmitBenchRequest(text string) *http.Request {
	return &http.Request{
		Method: http.MethodPost, URL: &url.URL{Path: "/v1/jobs"}, RequestURI: "/v1/jobs", Host: "127.0.0.1:7700",
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header:        http.Header{"Content-Type": {"application/json"}, "Accept": {"*/*"}, "User-Agent": {"bench"}},
		ContentLength: int64(len(text)), Body: reusableBody{strings.NewReader(text)},
	}
}

func newTextLogger(w *strings.Builder) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// wantLongRequests checks that n streams or long polls are open once all goroutines are blocked.
func (p *testAPI) wantLongRequests(n int) {
	p.t.Helper()
	synctest.Wait()
	if got := p.Internals().REST.LongRequestCount(); got != n {
		p.t.Fatalf("got %d streams and long polls, want %d", got, n)
	}
}
