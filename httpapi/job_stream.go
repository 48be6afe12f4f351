package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/wire"
)

// JobPart is one thing that comes of a job while it is done. Besides id and attempt one field is
// there.
type JobPart struct {
	ID        string        `json:"id" doc:"Where a stream goes on after this: Last-Event-ID."`
	Attempt   int           `json:"attempt,omitempty" doc:"Which attempt it is of."`
	State     job.State     `json:"state,omitempty" doc:"Where the job stands now."`
	Line      *job.LogLine  `json:"line,omitempty" doc:"What the handler logs."`
	Progress  *job.Progress `json:"progress,omitempty" doc:"How far it says it is."`
	Data      job.JSON      `json:"data,omitempty" doc:"A part of its output."`
	DataBytes []byte        `json:"data_bytes,omitempty" doc:"A part of its output, in base64."`
	Missing   int64         `json:"missing,omitempty" doc:"So many bytes of the output are missing here: nobody has them any more."`
	End       *JobEnd       `json:"end,omitempty" doc:"The last one."`
}

// JobEnd says how a job has ended.
type JobEnd struct {
	State job.State    `json:"state"`
	Error *job.Failure `json:"error,omitempty" doc:"Why it has not completed."`
}

// errOutputGap ends a stream of raw bytes, which has no other way to say it.
var errOutputGap = errors.New("a part of the output is missing")

const (
	// outputRetry is how long it is waited before an agent's node is asked for output once more, and outputTries how
	// often one that has too many streams is asked for the end of it.
	outputRetry = 500 * time.Millisecond
	outputTries = 20
	// outputGrace is how long a stream may go on without a part when the end of the attempt is recorded.
	outputGrace = 2 * time.Second
)

func (a *API) jobStreamRoute() route {
	return route{
		method: http.MethodGet, path: "/v1/jobs/{id}/stream", id: "streamJob", tag: "jobs", permission: access.View,
		summary: "Follow all that comes of a job, until it ends",
		doc:     "State, log, progress and output in one order: a part of the output comes after the lines that were logged before it. Logs are kept, output is not: the node of the agent has the newest MiB of it, for a minute after the end. A handler waits for those who follow, up to 10 s for one that reads nothing.",
		params: []param{
			{name: "attempt", kind: "integer", doc: "Which attempt to begin with; the newest by default."},
			{name: "skip", kind: "boolean", doc: "Have the handler not wait, and miss output that is read too slowly."},
			{name: "Last-Event-ID", in: "header", kind: "string", doc: "The id of the last part that was received, on whichever node. What is missing since is said."},
		},
		answers: []answer{{status: http.StatusOK, doc: "What comes.", media: map[string]string{
			typeNDJSON: "A JobPart on each line.",
			typeSSE:    "Events: state, line, progress, data, missing, and last end. Each has a JobPart.",
			typeText:   "A line each.",
			typeBinary: "The output of one attempt alone: bytes as they are, JSON a line each. It breaks off where something is missing.",
		}}},
		refusals: []int{http.StatusNotFound},
		curl:     `-N "$ORRERY/v1/jobs/42/stream"`,
		handle:   a.streamJob,
	}
}

func (a *API) streamJob(w *response, r *http.Request, q *query) error {
	id, err := pathID(r)
	if err != nil {
		return err
	}
	format, err := accept(r, typeNDJSON, typeSSE, typeText, typeBinary)
	if err != nil {
		return err
	}
	f := &jobStream{api: a, skips: q.boolean("skip", false)}
	f.logs = logFollower{api: a, id: id, attempt: int(q.number("attempt", 0, 1, 1<<30)), to: f}
	if text := r.Header.Get("Last-Event-ID"); text != "" {
		if err := f.resume(text); err != nil {
			return err
		}
	}
	if err := q.err(); err != nil {
		return err
	}
	j, err := a.jobNow(r.Context(), w, id)
	if err != nil {
		return unknownJob(id, err)
	}
	if f.logs.attempt > j.Attempt() {
		return job.Errorf(job.NotFound, "attempt_not_found", "job %d has no attempt %d; it had %d", id, f.logs.attempt, j.Attempt())
	}
	ctx, stop, err := a.openStream(w, r, followRoom)
	if err != nil {
		return err
	}
	defer stop()
	f.live = a.hub.FollowLog(id)
	defer f.live.Close()
	f.watch = a.watchers.watch(id, false)
	defer f.watch.close()
	if f.s = newStream(w, r, format); f.s == nil {
		return nil
	}
	a.endOnRestore(f.s)
	f.s.retry()
	err = f.run(ctx)
	if format == typeBinary && (err != nil || ctx.Err() != nil) {
		_ = f.s.flush()
		panic(http.ErrAbortHandler) // raw bytes have no other way to show that they are incomplete
	}
	if err != nil {
		a.fail(ctx, f.s, err)
	}
	return nil
}

// jobStream writes all that comes of a job. It belongs to the request's goroutine.
type jobStream struct {
	api   *API
	s     *stream
	logs  logFollower
	live  *agentconn.Follower
	watch *watcher
	skips bool
	// state is the one that was shown last, at how much of the attempt's output was. resumed means
	// that the client has what is before.
	state   job.State
	at      int64
	resumed bool
	// held is a part that waits for the lines before it, since so many looks at the kept log.
	held *wire.Chunk
	wait int
}

// id is that of the last part: attempt, line and length of the output.
func (f *jobStream) id() string {
	return strconv.Itoa(f.logs.attempt) + "." + strconv.FormatInt(f.logs.after, 10) + "." + strconv.FormatInt(f.at, 10) + f.s.idSuffix
}

func (f *jobStream) resume(text string) error {
	text, err := f.api.cutBaseSuffix(text)
	if err != nil {
		return err
	}
	attempt, rest, _ := strings.Cut(text, ".")
	line, at, _ := strings.Cut(rest, ".")
	n, err1 := strconv.Atoi(attempt)
	after, err2 := strconv.ParseInt(line, 10, 64)
	length, err3 := strconv.ParseInt(at, 10, 64)
	if errors.Join(err1, err2, err3) != nil || min(int64(n), after, length) < 0 {
		return headerInvalid("Last-Event-ID", "is not an id of this stream, such as 1.42.4096")
	}
	f.logs.attempt, f.logs.after, f.at, f.resumed = n, after, length, true
	return nil
}

// run shows one attempt after the other until the job has ended.
func (f *jobStream) run(ctx context.Context) error {
	alive := newTicker()
	defer alive.Stop()
	for {
		j, err := f.api.machine.Job(ctx, f.logs.id)
		if errors.Is(err, job.ErrJobNotFound) {
			return f.s.flush() // deleted meanwhile
		}
		if err != nil {
			return err
		}
		if f.logs.attempt == 0 {
			f.logs.attempt = j.Attempt()
		}
		if err := f.stands(j); err != nil {
			return err
		}
		if f.logs.attempt > 0 && f.logs.only < f.logs.attempt {
			if err := f.attempt(ctx, j, alive.C); err != nil || ctx.Err() != nil || f.s.format == typeBinary {
				return errors.Join(err, f.s.flush())
			}
			continue
		}
		if f.logs.attempt < j.Attempt() {
			f.logs.attempt, f.logs.after, f.at = f.logs.attempt+1, 0, 0
			continue
		}
		if j.State.Terminal() {
			return errors.Join(f.event("end", &JobPart{End: &JobEnd{State: j.State, Error: j.Error}}), f.s.flush())
		}
		if err := f.s.flush(); err != nil {
			return err
		}
		if more, err := pauseStream(ctx, f.s, f.watch.wake, alive.C, ""); !more || err != nil {
			return err
		}
	}
}

// attempt shows what comes of the present attempt until it is over.
func (f *jobStream) attempt(ctx context.Context, j *job.Job, alive <-chan time.Time) error {
	f.logs.only = f.logs.attempt
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	recorded, over := context.WithCancel(ctx)
	defer over()
	parts := make(chan *wire.Chunk)
	go func(j *job.Job, attempt int, at int64) {
		defer close(parts)
		f.api.fetchOutput(ctx, recorded, j, attempt, agentconn.OutputOptions{Job: j.ID, At: at, Skips: f.skips}, parts)
	}(j, f.logs.attempt, f.at)
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	live := f.live.C
	j, ended, err := f.logs.catchUp(ctx)
	for err == nil && ctx.Err() == nil {
		if ended {
			over()
			if parts == nil && f.held == nil {
				return f.tail(j)
			}
		}
		if f.held != nil && (ended || f.held.LogSeq <= f.logs.after || f.wait > 1) {
			err = f.part(f.held)
			f.held, f.wait = nil, 0
			continue
		}
		from := parts
		if f.held != nil {
			from = nil
		}
		if f.held == nil && f.s.buf.Len() < streamBuffer/2 {
			runtime.Gosched() // fetchOutput offers the next part, if it has one
			select {          // what is there already goes into the same write
			case c, more := <-parts:
				parts, err = f.take(parts, c, more)
				continue
			default:
			}
		}
		if err = f.s.flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case c, more := <-from:
			parts, err = f.take(parts, c, more)
		case u, ok := <-live:
			if !ok {
				live = nil // the hub has ended; what is kept goes on
				continue
			}
			j, ended, err = f.logs.show(ctx, j, u)
		case <-f.watch.wake:
			if j, ended, err = f.logs.catchUp(ctx); err == nil && !ended {
				err = f.stands(j)
			}
		case <-look.C:
			f.wait++
			j, ended, err = f.logs.catchUp(ctx)
		case <-alive:
			err = f.s.alive("")
		}
	}
	return err
}

// take holds a part, or notes that there are no more.
func (f *jobStream) take(parts chan *wire.Chunk, c *wire.Chunk, more bool) (chan *wire.Chunk, error) {
	if !more {
		return nil, nil
	}
	if c.LogSeq <= f.logs.after {
		return parts, f.part(c)
	}
	f.held, f.wait = c, 0
	return parts, nil
}

// fetchOutput puts what an attempt sends into parts, wherever its agent is, until there is no more.
// recorded ends when the end of the attempt is.
func (a *API) fetchOutput(ctx, recorded context.Context, j *job.Job, number int, opts agentconn.OutputOptions, parts chan<- *wire.Chunk) {
	var at job.Attempt
	for i := range j.Attempts {
		if j.Attempts[i].Number == number {
			at = j.Attempts[i]
		}
	}
	if opts.Fence, opts.Over = at.Fence, at.FinishedAt != 0; at.Fence == 0 {
		return // so old that it is no longer kept
	}
	for tries := 0; ctx.Err() == nil; {
		if x, err := a.machine.Agent(job.KeyOf(j.Namespace, at.Agent)); err == nil && x.Node != "" && (!opts.Over || at.FinishedAt != 0) {
			at.Node = x.Node
		}
		err := a.outputOf(ctx, recorded, at.Node, &opts, parts)
		e, _ := errors.AsType[*job.Error](err)
		if err == nil || opts.Over && (tries == outputTries || e == nil || e.Code != "too_many_streams") {
			return
		}
		next := recorded
		if opts.Over {
			next, tries = ctx, tries+1
		}
		again := time.NewTimer(outputRetry)
		select {
		case <-next.Done():
			opts.Over = true
		case <-again.C:
		}
		again.Stop()
	}
}

// outputOf is fetchOutput for one node. When the end of the attempt is recorded the node ends the stream; one that does
// not know of it has outputGrace for that after the last part.
func (a *API) outputOf(ctx, recorded context.Context, node string, opts *agentconn.OutputOptions, parts chan<- *wire.Chunk) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	silent := time.AfterFunc(outputGrace, stop)
	silent.Stop()
	defer silent.Stop()
	if !opts.Over {
		defer context.AfterFunc(recorded, func() { silent.Reset(outputGrace) })()
	}
	return a.hub.Output(ctx, node, *opts, func(c *wire.Chunk) error {
		select {
		case parts <- c:
			opts.At = c.At + c.Length()
		case <-ctx.Done():
			return ctx.Err()
		}
		if recorded.Err() != nil && !opts.Over {
			silent.Reset(outputGrace)
		}
		return nil
	})
}

// stands shows the job's state when it is another one.
func (f *jobStream) stands(j *job.Job) error {
	if j.State == f.state || j.State.Terminal() {
		return nil // the end says it
	}
	f.state = j.State
	return f.event("state", &JobPart{State: j.State})
}

// line implements logReader.
func (f *jobStream) line(l LogLine) error { return f.event("line", &JobPart{Line: &l.LogLine}) }

// progress implements logReader.
func (f *jobStream) progress(p *job.Progress) error {
	return f.event("progress", &JobPart{Progress: p})
}

// tail says what is missing at the end of an attempt's output.
func (f *jobStream) tail(j *job.Job) error {
	i := slices.IndexFunc(j.Attempts, func(at job.Attempt) bool { return at.Number == f.logs.attempt })
	if i < 0 || j.Attempts[i].OutputBytes <= f.at {
		return nil
	}
	if f.s.format == typeBinary {
		return errOutputGap
	}
	missing := j.Attempts[i].OutputBytes - f.at
	f.at = j.Attempts[i].OutputBytes
	return f.event("missing", &JobPart{Missing: missing})
}

// part shows a part of the output, and before it what is missing.
func (f *jobStream) part(c *wire.Chunk) error {
	missing := c.At - f.at
	f.at = c.At
	if missing > 0 {
		if f.s.format == typeBinary && f.resumed {
			return errOutputGap
		}
		if err := f.event("missing", &JobPart{Missing: missing}); err != nil {
			return err
		}
	}
	f.resumed = true
	f.at += c.Length()
	if f.s.format == typeBinary {
		return f.s.bytes(c)
	}
	return f.event("data", &JobPart{Data: c.Data, DataBytes: c.Bytes})
}

func (f *jobStream) event(name string, p *JobPart) error {
	if f.s.format == typeBinary {
		return nil
	}
	p.ID, p.Attempt = f.id(), f.logs.attempt
	return f.s.event(p.ID, name, p)
}

// String is the part in plain text.
func (p *JobPart) String() string {
	switch {
	case p.Line != nil:
		return LogLine{Attempt: p.Attempt, LogLine: *p.Line}.String()
	case p.Progress != nil:
		return strconv.FormatFloat(p.Progress.Percent, 'f', -1, 64) + " % " + oneLine(p.Progress.Message)
	case p.Missing > 0:
		return fmt.Sprintf("… %d bytes of output are missing here", p.Missing)
	case p.End != nil && p.End.Error != nil:
		return p.End.State.String() + ": " + oneLine(p.End.Error.Message)
	case p.End != nil:
		return p.End.State.String()
	case p.State != 0:
		return p.State.String()
	}
	return oneLine(string(p.Data) + string(p.DataBytes))
}
