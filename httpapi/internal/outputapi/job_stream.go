package outputapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"runtime"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// errOutputGap means that part of a job's output is missing from a raw byte stream. That format has
// no way to mark a gap, so this error aborts the response.
var errOutputGap = errors.New("part of the output is missing")

func (h *Handler) jobStreamRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/jobs/{id}/stream",
		OperationID: "streamJob",
		Permission:  access.View,
		Summary:     "Stream a job's state, log and output",
		Description: "Streams state changes, log lines, progress and output until the job finishes. Each output chunk follows the lines " +
			"that were logged before it. The last 1 MiB of a job's JSON output is stored for as long as the job. Raw bytes, and any output after them, are not stored: " +
			"the agent's node buffers the last 1 MiB until one minute after the attempt finishes. " +
			"A slow client slows down the handler's output. A client that stops reading blocks the output for up to 10 seconds.",
		Params: []rest.Param{
			{Name: "attempt", Kind: "integer", Doc: "The attempt to start with. Defaults to the first one with output that a step or checkpoint has kept, or else the latest."},
			{Name: "drop_if_slow", Kind: "boolean", Doc: "If true, drop output that you read too slowly instead of blocking the handler."},
			{Name: "Last-Event-ID", In: "header", Doc: "Resume the stream after the part with this ID. You can resume on any node. Output that is no longer available is reported as missing."},
		},
		SuccessResponses: []rest.ResponseSpec{{
			Status: http.StatusOK,
			Doc:    "The stream.",
			DocsByMediaType: map[string]string{
				rest.MediaNDJSON: "One JobPart per line.",
				rest.MediaSSE:    "Events named state, line, progress, data, missing and discard, followed by a final end event. The data of each is a JobPart.",
				rest.MediaText:   "One part per line.",
				rest.MediaBinary: "The handler's output, without state changes, log lines or progress. Binary output is sent unchanged, and JSON values are written one per line. " +
					"The response is aborted if any output is missing, a retry would replace some of it, or the job does not complete.",
			},
		}},
		CurlExample: `-N "$ORRERY/v1/jobs/42/stream"`,
		Handler:     rest.Raw(h.streamJob),
	}
}

func (h *Handler) streamJob(x *rest.Exchange) error {
	format, err := x.Negotiate(rest.MediaNDJSON, rest.MediaSSE, rest.MediaText, rest.MediaBinary)
	if err != nil {
		return err
	}
	if format == rest.MediaBinary {
		if err := x.CheckAbortable(); err != nil {
			return err
		}
	}

	s := &jobStream{dropOutputWhenSlow: x.Query.Boolean("drop_if_slow", false)}
	s.logTailer = logTailer{h: h, jobID: x.ID, currentAttempt: int(x.Query.Integer("attempt", 0, 1, 1<<30)), sink: s}
	s.choseAttempt = s.currentAttempt != 0
	resume, err := h.resumePosition(x, "1.42.4096", "1.42.4096.1") // the formats that lastEventID writes
	if err != nil {
		return err
	}
	if len(resume) > 0 {
		s.currentAttempt = int(resume[0])
		s.lastSentSeq = resume[1]
		s.outputOffset = resume[2]
	}
	if len(resume) > 3 {
		s.outputEpoch = int(resume[3])
	}

	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return err
	}
	if err := checkAttemptExists(j, s.currentAttempt); err != nil {
		return err
	}

	if len(resume) == 0 {
		s.outputEpoch = j.OutputEpoch()
	}

	s.liveLogSubscriber = h.Hub.SubscribeLog(x.ID)
	defer s.liveLogSubscriber.Close()
	s.jobWatcher = h.NewWatcher(x.ID)
	defer s.jobWatcher.Close()

	return h.FollowJob(x, format, func(ctx context.Context, stream *rest.Stream) error {
		s.stream = stream
		err := s.run(ctx)
		if format == rest.MediaBinary && (err != nil || ctx.Err() != nil) {
			_ = stream.Flush()
			panic(http.ErrAbortHandler) // aborting is the only way to signal that a raw byte stream is incomplete
		}
		return err
	})
}

// jobStream writes the state, log, progress and output of a job to one stream. Only the request's
// goroutine may use it.
type jobStream struct {
	logTailer

	stream             *rest.Stream
	liveLogSubscriber  *agentconn.LogSubscriber
	jobWatcher         *backend.Watcher
	dropOutputWhenSlow bool
	// choseAttempt is set if the request has the attempt parameter.
	choseAttempt bool
	// outputLimit is the offset from which the attempt's output is left out.
	outputLimit int64

	// lastSentState is the most recent job state that was sent to the client.
	lastSentState job.State
	// outputOffset is the stream's position in the attempt's output, in bytes.
	outputOffset int64
	// outputEpoch is the model.Job.OutputEpoch with which the client's output of earlier attempts agrees.
	outputEpoch int

	// chunkAwaitingLogLines holds back an output chunk that arrived out of order. The job wrote
	// some log lines before this chunk, but they have not arrived yet. The chunk is sent after
	// those lines, so that the client sees the original order.
	//
	// linesOverdue fires when the chunk must be sent even if the lines are still missing.
	chunkAwaitingLogLines *wire.Chunk
	linesOverdue          <-chan time.Time
}

// lastEventID returns the current stream position, in the form "attempt.logSeq.outputOffset". The output epoch
// follows, unless it is zero.
func (s *jobStream) lastEventID() string {
	if s.outputEpoch > 0 {
		return fmt.Sprintf("%d.%d.%d.%d%s", s.currentAttempt, s.lastSentSeq, s.outputOffset, s.outputEpoch, s.stream.EventIDSuffix)
	}
	return fmt.Sprintf("%d.%d.%d%s", s.currentAttempt, s.lastSentSeq, s.outputOffset, s.stream.EventIDSuffix)
}

// run streams the job's attempts in order until the job finishes. Each iteration reads the job again. It
// streams the current attempt if that is still to be done, and otherwise moves to the next attempt, ends
// the stream, or waits for the job to change.
func (s *jobStream) run(ctx context.Context) error {
	for {
		j, err := s.h.Machine.Job(ctx, s.jobID)
		if err != nil {
			return err
		}
		if err := s.seekStoredAttempt(j); err != nil {
			return err
		}
		isAttemptStreamed := s.onlyAttempt >= s.currentAttempt // streamAttempt sets onlyAttempt to the attempt that it streams
		if !isAttemptStreamed {
			if err := s.streamAttempt(ctx, j); err != nil || ctx.Err() != nil {
				return errors.Join(err, s.stream.Flush())
			}
			continue
		}

		// The next attempt replaces any output that was not kept, and a retry from a step reaches back into earlier attempts.
		// A raw stream cannot take back what it sent.
		cutBytes, _ := j.OutputCutSince(s.outputEpoch, s.currentAttempt)
		replacedBytes := cutBytes + s.outputOffset - AttemptOf(j, s.currentAttempt).KeptOutputBytes
		if s.stream.MediaType == rest.MediaBinary && replacedBytes > 0 {
			return s.end(j)
		}
		if err := s.sendState(j); err != nil {
			return err
		}
		if s.currentAttempt < j.LatestAttemptNumber() {
			s.outputEpoch = j.OutputEpoch()
			if err := s.nextAttempt(replacedBytes); err != nil {
				return err
			}
			continue
		}

		if j.State.Terminal() {
			return s.end(j)
		}
		if more, err := s.stream.Wait(ctx, s.jobWatcher.WakeCh, ""); !more || err != nil {
			return err
		}
	}
}

// seekStoredAttempt chooses the attempt for a stream that has none, or whose attempt is no longer stored.
func (s *jobStream) seekStoredAttempt(j *model.Job) error {
	if j.DroppedOutputBytes == 0 || s.currentAttempt > j.AttemptsDropped {
		s.currentAttempt = cmp.Or(s.currentAttempt, firstAttemptToStream(j))
		return nil
	}
	if s.stream.MediaType == rest.MediaBinary {
		return errOutputGap
	}

	// The job's history no longer has some attempts that produced output. Report that output as missing, and
	// continue with the oldest stored attempt. A client that resumes may already have some of the dropped
	// output, so for it the reported size is an upper bound.
	s.currentAttempt = oldestAttempt(j)
	s.lastSentSeq = 0
	s.outputOffset = 0
	return s.sendEvent("missing", &api.JobPart{Missing: j.DroppedOutputBytes})
}

// firstAttemptToStream returns the number of the attempt with which the job's output begins.
func firstAttemptToStream(j *model.Job) int {
	for _, attempt := range j.Attempts {
		if attempt.KeptOutputBytes > 0 {
			return attempt.Number
		}
	}
	return j.LatestAttemptNumber()
}

// nextAttempt moves to the next attempt, which replaces the given number of bytes that were already sent.
func (s *jobStream) nextAttempt(replacedBytes int64) error {
	part := &api.JobPart{Attempt: s.currentAttempt, Discard: replacedBytes}
	s.currentAttempt++
	s.lastSentSeq = 0
	s.outputOffset = 0
	if replacedBytes <= 0 {
		return nil
	}

	// The ID is in the next attempt, so that a client that resumes from it does not discard twice.
	part.ID = s.lastEventID()
	return s.stream.WriteEvent(part.ID, "discard", part)
}

// outputLimitOf returns the offset at which to stop sending the current attempt's output. An earlier attempt
// of a job with steps or checkpoints ends at its kept output, because a retry has already replaced the rest. There is no limit
// for other attempts, or if the client asked for a specific attempt.
func (s *jobStream) outputLimitOf(j *model.Job) int64 {
	if s.choseAttempt || !j.KeepsOutput() || s.currentAttempt == j.LatestAttemptNumber() {
		return math.MaxInt64
	}
	return AttemptOf(j, s.currentAttempt).KeptOutputBytes
}

// end finishes the stream. A raw stream is complete only if its attempt completed the job.
func (s *jobStream) end(j *model.Job) error {
	completed := j.State == job.Completed && s.currentAttempt == j.LatestAttemptNumber()
	if s.stream.MediaType == rest.MediaBinary && !completed {
		return errOutputGap
	}
	return s.sendEvent("end", &api.JobPart{End: &api.JobEnd{State: j.State, Error: j.Error}})
}

// streamAttempt streams the log, progress and output of the current attempt until it finishes. The log and
// the output arrive separately. To restore their order, a chunk of output is held until the log lines that
// precede it have been sent, or are overdue.
func (s *jobStream) streamAttempt(ctx context.Context, j *model.Job) error {
	if j.State.Active() { // any other state came after the attempt, so run sends it after the attempt's output
		if err := s.sendState(j); err != nil {
			return err
		}
	}

	s.onlyAttempt = s.currentAttempt
	s.outputLimit = s.outputLimitOf(j)
	opts := agentconn.OutputOptions{Offset: s.outputOffset, Lossy: s.dropOutputWhenSlow}
	output := s.h.OpenOutput(ctx, j, s.currentAttempt, s.outputLimit, opts)
	defer output.Close()

	chunks := output.Chunks
	receive := func(chunk *wire.Chunk, more bool) error {
		switch {
		case !more:
			chunks = nil
		case chunk.PrecedingLogSeq > s.lastSentSeq: // hold the chunk until the earlier log lines have been sent
			s.chunkAwaitingLogLines = chunk
			s.linesOverdue = time.After(3 * storedLogDelay)
		default:
			return s.sendChunk(chunk)
		}
		return nil
	}

	live := s.liveLogSubscriber.C
	j, ended, err := s.catchUpFromStoredLog(ctx)
	for err == nil && ctx.Err() == nil {
		if ended {
			output.MarkRecorded()
			if chunks == nil && s.chunkAwaitingLogLines == nil {
				return s.reportMissingEnd(j)
			}
		}

		held := s.chunkAwaitingLogLines
		if held != nil && (ended || !s.awaitsLogLines(held)) {
			err = s.sendChunk(held)
			s.chunkAwaitingLogLines = nil
			s.linesOverdue = nil
			continue
		}

		incoming := chunks
		if held != nil {
			incoming = nil // receive no more chunks until the held one has been sent
		} else if s.stream.Buf.Len() < rest.StreamBufferBytes/2 {
			// Combine available chunks into one write. Yielding gives the fetch a chance to send the next one.
			runtime.Gosched()
			select {
			case chunk, more := <-chunks:
				err = receive(chunk, more)
				continue
			default:
			}
		}

		err = s.stream.Flush()
		if err != nil {
			return err
		}

		select {
		case <-ctx.Done():
		case chunk, more := <-incoming:
			err = receive(chunk, more)
		case update, ok := <-live:
			if !ok {
				live = nil // the hub has closed, so continue with the stored log
				continue
			}
			j, ended, err = s.handleLiveUpdate(ctx, j, update)
		case <-s.jobWatcher.WakeCh:
			j, ended, err = s.catchUpFromStoredLog(ctx)
			if err == nil && !ended {
				err = s.sendState(j)
			}
		case <-s.linesOverdue:
			s.linesOverdue = nil // the next iteration sends the held chunk without the lines
		case <-s.logChanged:
			s.logChanged = nil
			s.readDue = time.After(storedLogDelay)
		case <-s.readDue:
			j, ended, err = s.catchUpFromStoredLog(ctx)
		case <-s.stream.KeepAliveDue:
			err = s.stream.SendKeepAlive("")
		}
	}
	return err
}

// awaitsLogLines reports whether the log lines that precede a held chunk are still missing, and not yet overdue.
func (s *jobStream) awaitsLogLines(held *wire.Chunk) bool {
	return s.linesOverdue != nil && held.PrecedingLogSeq > s.lastSentSeq
}

// reportMissingEnd reports a gap if the output ended before the size that the finished attempt has recorded.
func (s *jobStream) reportMissingEnd(j *model.Job) error {
	attempt := AttemptOf(j, s.currentAttempt)
	size := max(attempt.OutputBytes, attempt.KeptOutputBytes) // a lost attempt reports no total
	return s.reportMissing(min(size, s.outputLimit) - s.outputOffset)
}

// sendState sends the job's state if it has changed.
func (s *jobStream) sendState(j *model.Job) error {
	if j.State == s.lastSentState || j.State.Terminal() {
		return nil // a terminal state is reported by the end event instead
	}
	s.lastSentState = j.State
	return s.sendEvent("state", &api.JobPart{State: j.State})
}

// sendLine implements logSink.
func (s *jobStream) sendLine(l api.LogLine) error {
	return s.sendEvent("line", &api.JobPart{Line: &l.LogLine})
}

// sendProgress implements logSink.
func (s *jobStream) sendProgress(p *job.Progress) error {
	return s.sendEvent("progress", &api.JobPart{Progress: p})
}

// sendChunk sends an output chunk. If there is a gap before the chunk, it reports the gap first.
func (s *jobStream) sendChunk(c *wire.Chunk) error {
	if c.OutputOffset >= s.outputLimit {
		return nil
	}

	missing := c.OutputOffset - s.outputOffset
	if err := s.reportMissing(missing); err != nil {
		return err
	}

	s.outputOffset = c.OutputOffset + c.OutputLength()
	if s.stream.MediaType == rest.MediaBinary {
		return s.stream.WriteOutputChunk(c)
	}
	return s.sendEvent("data", &api.JobPart{Data: c.Data, DataBytes: c.Bytes})
}

func (s *jobStream) sendEvent(name string, part *api.JobPart) error {
	if s.stream.MediaType == rest.MediaBinary {
		return nil
	}

	part.ID = s.lastEventID()
	part.Attempt = s.currentAttempt
	return s.stream.WriteEvent(part.ID, name, part)
}

// reportMissing notifies the client of a gap in the output, unless its size in bytes is not positive.
func (s *jobStream) reportMissing(size int64) error {
	switch {
	case size <= 0:
		return nil
	case s.stream.MediaType == rest.MediaBinary:
		return errOutputGap
	}

	s.outputOffset += size
	return s.sendEvent("missing", &api.JobPart{Missing: size})
}
