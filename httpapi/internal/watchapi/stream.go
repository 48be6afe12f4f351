package watchapi

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// endID is the ID of the end event. Other IDs have the form "attempt.offset.scope", and end with the output epoch
// unless that is zero. Clients rely on the first two numbers to apply a restart event.
const endID = "end"

func (h *Handler) streamRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/watch",
		OperationID: "watch",
		Permission:  access.Public,
		Summary:     "Follow a job or run with a watch token",
		Description: "Pages on any origin may use this route. A client receives the job's stored output, and then its live output. A slow client never slows down the handler, and misses only output that is not stored. " +
			"A node that is temporarily unable to serve the stream responds with an empty one, so that an EventSource reconnects. " +
			"A token can have 16 streams on each node.",
		Params: []rest.Param{
			{Name: "token", Doc: "The watch token.", Required: true},
			{Name: "after", Doc: "Resume after the event with this ID. You can resume on any node, and with a new token for the same job or run."},
			{Name: "Last-Event-ID", In: "header", Doc: "Overrides the after parameter."},
		},
		SuccessResponses: []rest.ResponseSpec{
			{
				Status: http.StatusOK,
				Doc:    "The stream.",
				DocsByMediaType: map[string]string{
					rest.MediaSSE: "Events named state, progress, children, output, missing and restart, followed by a final end event. Each connection repeats the current state and progress. " +
						"The ID of an output event begins with ATTEMPT.END, where END is a byte offset in that attempt's output. " +
						"A restart event discards all output after the position in its attempt and offset fields. The offset defaults to 0. " +
						"The state event of a suspended job has suspended set to true, and signal set to the first signal that the job waits for, if any.",
				},
			},
			{Status: http.StatusNoContent, Doc: "The client has already received the end event."},
		},
		ErrorStatuses: []int{http.StatusUnauthorized},
		CurlExample:   `-N "$ORRERY/v1/watch?token=$WATCH_TOKEN"`,
		Handler:       rest.Raw(h.serveStream),
	}
}

func (h *Handler) serveStream(x *rest.Exchange) error {
	validCtx, grant, err := h.authorize(x, x.Query.Values.Get("token"))
	if err != nil {
		return err
	}
	x.WatchToken = tokenid.Of(grant.Hash)
	x.TokenGrant = &tokenset.Grant{RevocationCtx: validCtx}

	after := cmp.Or(x.Request.Header.Get("Last-Event-ID"), x.Query.Values.Get("after"))
	// An EventSource reconnects whenever a stream closes, even after the end event. The status 204 stops it.
	if after == endID {
		x.Header().Set("Cache-Control", "no-store")
		x.WriteHeader(http.StatusNoContent)
		return nil
	}

	w := &watch{h: h, grant: grant, scope: scopeOf(grant)}
	if err := w.seek(validCtx, cmp.Or(after, w.eventID())); err != nil {
		return err
	}
	return h.Follow(x, rest.MediaSSE, w.follow)
}

// stateEvent is the data of a state event.
type stateEvent struct {
	State     string `json:"state"`
	Attempt   int    `json:"attempt,omitzero"`
	Suspended bool   `json:"suspended,omitzero"`
	Signal    string `json:"signal,omitempty"`
}

// event has every field that the output and end events can reveal.
type event struct {
	State           string   `json:"state,omitempty"`
	Attempt         int      `json:"attempt,omitzero"`
	Data            job.JSON `json:"data,omitempty"`
	DataBytes       []byte   `json:"data_bytes,omitempty"`
	Bytes           int64    `json:"bytes,omitzero"`
	Offset          int64    `json:"offset,omitzero"`
	Result          job.JSON `json:"result,omitempty"`
	ResultBytes     []byte   `json:"result_bytes,omitempty"`
	ResultDiscarded bool     `json:"result_discarded,omitzero"`
}

// watch is one stream. Only the request's goroutine may use it.
type watch struct {
	h      *Handler
	grant  *model.WatchToken
	stream *rest.Stream
	scope  uint32 // see scopeOf
	// attempt and offset are the client's position in a job's output. They are zero for a run.
	attempt int
	offset  int64
	// epoch is the model.Job.OutputEpoch with which the client's output of earlier attempts agrees.
	epoch int

	sentState    stateEvent
	sentProgress job.Progress
}

// scopeOf identifies the stream that t opens. Event IDs include it, so that a client with a renewed token
// cannot resume at a position from another stream. A restore also starts another stream, because an attempt
// can then run again with different output.
func scopeOf(t *model.WatchToken) uint32 {
	return crc32.ChecksumIEEE(fmt.Appendln(nil, t.Job, t.Run, t.RestoreIndex))
}

func (w *watch) eventID() string {
	if w.epoch > 0 {
		return fmt.Sprintf("%d.%d.%x.%d", w.attempt, w.offset, w.scope, w.epoch)
	}
	return fmt.Sprintf("%d.%d.%x", w.attempt, w.offset, w.scope)
}

// seek moves to the position in an event ID.
func (w *watch) seek(ctx context.Context, id string) error {
	latest := 0
	if w.grant.Job != 0 {
		j, err := w.h.Machine.Job(ctx, w.grant.Job)
		if err != nil {
			return conceal(err)
		}
		latest = j.LatestAttemptNumber()
	}

	// Formatting the position again detects both a malformed ID and one from another stream.
	_, _ = fmt.Sscanf(id, "%d.%d.%x.%d", &w.attempt, &w.offset, new(uint32), &w.epoch)
	hasNegativeNumber := strings.Contains(id, "-")
	isValid := w.eventID() == id && !hasNegativeNumber && w.attempt <= latest
	if !isValid {
		return rest.BadRequest("invalid_value", `"after" or Last-Event-ID must be an event ID from this stream`)
	}
	return nil
}

func (w *watch) follow(ctx context.Context, stream *rest.Stream) error {
	w.stream = stream
	changes := w.h.NewWatcher(cmp.Or(w.grant.Job, w.grant.Run))
	defer changes.Close()

	if w.grant.Job != 0 {
		watcher := &jobWatch{watch: w}
		return conceal(watcher.run(ctx, changes.WakeCh))
	}

	for {
		if ended, err := w.refreshRun(ctx); ended || err != nil {
			return conceal(err)
		}
		if more, err := stream.Wait(ctx, changes.WakeCh, ""); !more {
			return err
		}
	}
}

// refreshRun sends what has changed in the run, and reports whether that ended the stream.
func (w *watch) refreshRun(ctx context.Context) (ended bool, err error) {
	run, err := w.h.Machine.WorkflowRun(ctx, w.grant.Run)
	if err != nil {
		return false, err
	}

	var progress *job.Progress
	if def, err := w.h.Definitions.ForRun(ctx, run); err == nil { // a finished run can outlive its workflow
		progress = def.Progress(run)
	}

	run = run.ClientView()
	if run.State.Ended() {
		if err := w.sendProgress(progress); err != nil {
			return true, err
		}
		return true, w.sendEnd(run.State, event{Result: run.Output, ResultDiscarded: run.OutputOmitted})
	}

	if err := w.sendState(stateEvent{State: run.State.String()}); err != nil {
		return false, err
	}
	return false, w.sendProgress(progress)
}

func (w *watch) send(name string, data any) error {
	return w.stream.WriteEvent(w.eventID(), name, data)
}

func (w *watch) sendState(state stateEvent) error {
	if state == w.sentState {
		return nil
	}
	w.sentState = state
	return w.send("state", w.sentState)
}

func (w *watch) sendProgress(p *job.Progress) error {
	if p == nil || *p == w.sentProgress {
		return nil
	}
	w.sentProgress = *p
	return w.send("progress", struct {
		Percent float64 `json:"percent"` // even if zero, because a <progress> element rejects undefined
		*job.Progress
	}{p.Percent, p})
}

// sendEnd sends the final event. It includes result only if the token allows it and the job or run
// succeeded, because the result of a failure can reveal details of the error.
func (w *watch) sendEnd(state fmt.Stringer, result event) error {
	var end event
	succeeded := state == job.Completed || state == job.RunCompleted
	if w.grant.Result && succeeded {
		end = result
	}
	end.State = state.String()
	return w.stream.WriteEvent(endID, "end", end)
}
