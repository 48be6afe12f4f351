package outputapi

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// storedLogDelay is the time from a change in the stored log until a stream checks it for lines that
// did not arrive live. The delay combines the changes of a busy log into one read.
const storedLogDelay = time.Second

// maxOutOfOrderBytes limits the size of logTailer.outOfOrderLines. When that buffer overflows, its
// oldest lines are dropped and later read from the stored log.
const maxOutOfOrderBytes = 256 << 10

// logTailer follows the log of a job. It combines two sources: live lines from the hub, and the
// stored log. The same line can arrive from both sources, so logTailer removes duplicates by
// attempt and sequence number.
type logTailer struct {
	h     *Handler
	jobID job.ID
	// sink receives the lines and progress updates.
	sink logSink
	// onlyAttempt restricts the tailer to one attempt. If it is 0, the tailer continues with later
	// attempts.
	onlyAttempt int
	// currentAttempt is the number of the attempt whose log is being sent. lastSentSeq is the
	// sequence number of the last line that was sent from this attempt's log.
	currentAttempt       int
	lastSentSeq          int64
	initialTailLineCount int
	// outOfOrderLines holds live lines that cannot be sent yet, because an earlier line is still
	// missing.
	outOfOrderLines []api.LogLine
	outOfOrderBytes int
	// logChanged signals that the stored log has new lines. The tailer then sets it to nil and starts readDue,
	// which fires after storedLogDelay. Reading the log switches back, so one of the two is always nil.
	logChanged <-chan struct{}
	readDue    <-chan time.Time
}

// logSink receives a job's log lines, in order, and its progress updates.
type logSink interface {
	sendLine(l api.LogLine) error
	sendProgress(p *job.Progress) error
}

// followLog streams log lines until the job finishes.
func (h *Handler) followLog(x *rest.Exchange, format string, req logRequest) error {
	// Subscribe to live lines before reading the stored log. In the opposite order, a line that is
	// logged between the two steps could be missed.
	live := h.Hub.SubscribeLog(req.jobID)
	defer live.Close()
	watch := h.NewWatcher(req.jobID)
	defer watch.Close()

	return h.FollowJob(x, format, func(ctx context.Context, stream *rest.Stream) error {
		tailer := &logTailer{
			h:                    h,
			sink:                 httpLogSink{stream},
			jobID:                req.jobID,
			currentAttempt:       req.attempt,
			lastSentSeq:          req.afterSeq,
			initialTailLineCount: req.tailLineCount,
		}
		if req.singleAttempt {
			tailer.onlyAttempt = req.attempt
		}

		err := tailer.run(ctx, stream, live.C, watch.WakeCh)
		if errors.Is(err, job.ErrJobNotFound) {
			return nil // the job was deleted, which ends its log
		}
		return err
	})
}

func (t *logTailer) run(ctx context.Context, stream *rest.Stream, live <-chan agentconn.LogUpdate, wake <-chan struct{}) error {
	j, finished, err := t.catchUpFromStoredLog(ctx)
	for err == nil && !finished {
		err = stream.Flush()
		if err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return nil
		case update, ok := <-live:
			if !ok {
				live = nil // the hub has closed, so continue with the stored log
				continue
			}
			j, finished, err = t.handleLiveUpdate(ctx, j, update)
		case <-wake:
			j, finished, err = t.catchUpFromStoredLog(ctx)
		case <-t.logChanged:
			t.logChanged = nil
			t.readDue = time.After(storedLogDelay)
		case <-t.readDue:
			j, finished, err = t.catchUpFromStoredLog(ctx)
		case <-stream.KeepAliveDue:
			err = stream.SendKeepAlive("")
		}
	}

	if err != nil {
		return err
	}
	return stream.WriteSSE("end", jobEndEvent{t.jobID, j.State})
}

// catchUpFromStoredLog sends the stored lines that have not been sent yet, and reports whether the
// log is complete.
func (t *logTailer) catchUpFromStoredLog(ctx context.Context) (j *model.Job, finished bool, err error) {
	t.logChanged = t.h.Machine.LogChanged(t.jobID)
	t.readDue = nil
	// Read the job before its log. An attempt's log lines are stored before its result, so if the
	// job shows that an attempt has finished, the log read afterward is complete for that attempt.
	j, err = t.h.Machine.Job(ctx, t.jobID)
	if err != nil {
		return nil, false, err
	}

	newest := j.LatestAttemptNumber()
	if t.currentAttempt == 0 { // the job had not started when the stream did
		t.currentAttempt = oldestAttempt(j)
	}
	for t.currentAttempt > 0 {
		if err := t.sendStoredLines(ctx, j); err != nil {
			return j, false, err
		}
		if t.onlyAttempt != 0 || t.currentAttempt >= newest {
			break
		}
		t.currentAttempt++
		t.lastSentSeq = 0
	}

	if err := t.sendContiguousLines(); err != nil {
		return j, false, err
	}

	attemptEnded := t.onlyAttempt != 0 && (t.onlyAttempt < newest || AttemptOf(j, t.onlyAttempt).FinishedAt != 0)
	return minimalJobCopy(j), attemptEnded || j.State.Terminal(), nil
}

// minimalJobCopy returns a copy of j without the large fields, such as the payload. A stream can
// stay open for a long time, and keeping only this copy saves memory.
func minimalJobCopy(j *model.Job) *model.Job {
	skeleton := &model.Job{ID: j.ID, State: j.State, Attempts: make([]job.Attempt, len(j.Attempts))}
	for i := range j.Attempts {
		attempt := &j.Attempts[i]
		skeleton.Attempts[i] = job.Attempt{
			Number:          attempt.Number,
			Fence:           attempt.Fence,
			FinishedAt:      attempt.FinishedAt,
			OutputBytes:     attempt.OutputBytes,
			KeptOutputBytes: attempt.KeptOutputBytes,
			HasLog:          attempt.HasLog,
		}
	}
	return skeleton
}

// sendStoredLines sends the stored lines of the current attempt, one page at a time.
func (t *logTailer) sendStoredLines(ctx context.Context, j *model.Job) error {
	req := logRequest{
		attempt:       t.currentAttempt,
		lastAttempt:   t.currentAttempt,
		afterSeq:      t.lastSentSeq,
		tailLineCount: t.initialTailLineCount,
		maxLines:      math.MaxInt,
	}
	t.initialTailLineCount = 0
	return t.h.eachStoredLine(ctx, j, req, t.sendLine)
}

// handleLiveUpdate sends the log lines and progress in an update from the hub. If earlier lines are
// missing, it buffers the new lines until the missing lines have been read from the stored log.
func (t *logTailer) handleLiveUpdate(ctx context.Context, j *model.Job, update agentconn.LogUpdate) (*model.Job, bool, error) {
	var finished bool
	// If the update is from an attempt that j does not show yet, or from a later one, finish the earlier logs first.
	number := attemptNumberForFence(j, update.Fence)
	isNewAttempt := number == 0 || t.onlyAttempt == 0 && number > t.currentAttempt
	if isNewAttempt {
		var err error
		j, finished, err = t.catchUpFromStoredLog(ctx)
		if err != nil || finished {
			return j, finished, err
		}
		number = attemptNumberForFence(j, update.Fence)
	}
	if number == 0 || number != t.currentAttempt {
		return j, finished, nil
	}

	if update.Progress != nil {
		if err := t.sink.sendProgress(update.Progress); err != nil {
			return j, finished, err
		}
	}

	if update.DroppedLines > 0 {
		t.outOfOrderLines, t.outOfOrderBytes = nil, 0 // the dropped lines will be read from the stored log
	}
	for _, line := range update.Lines {
		t.outOfOrderLines = append(t.outOfOrderLines, api.LogLine{Attempt: number, Fence: update.Fence, LogLine: line})
		t.outOfOrderBytes += logLineMemoryBytes(line)
	}
	return j, finished, t.sendContiguousLines()
}

// sendContiguousLines sends buffered live lines in order, and stops at the first gap in the
// sequence numbers. If the buffer is then still larger than maxOutOfOrderBytes, the oldest lines
// are dropped from the buffer.
func (t *logTailer) sendContiguousLines() error {
	handled := 0
	for _, line := range t.outOfOrderLines {
		if line.Attempt == t.currentAttempt {
			followsGap := line.Seq-line.DroppedLines > t.lastSentSeq+1 // dropped lines will never arrive, so they are no gap
			if followsGap {
				break
			}
			if err := t.sendLine(line); err != nil {
				return err
			}
		}
		handled++
	}

	t.trimBufferedLines(handled)
	return nil
}

// trimBufferedLines removes the first handled lines from outOfOrderLines, and then as many more as it
// takes to fit maxOutOfOrderBytes.
func (t *logTailer) trimBufferedLines(handled int) {
	removed := 0
	for _, line := range t.outOfOrderLines {
		if removed >= handled && t.outOfOrderBytes <= maxOutOfOrderBytes {
			break
		}
		t.outOfOrderBytes -= logLineMemoryBytes(line.LogLine)
		removed++
	}
	t.outOfOrderLines = slices.Delete(t.outOfOrderLines, 0, removed)
}

// logLineMemoryBytes estimates the memory that a line uses.
func logLineMemoryBytes(l job.LogLine) int { return 64 + len(l.Text) }

// attemptNumberForFence returns the number of the attempt with the given fencing token, or 0 if
// there is none.
func attemptNumberForFence(j *model.Job, fence job.Fence) int {
	for i := range j.Attempts {
		if j.Attempts[i].Fence == fence {
			return j.Attempts[i].Number
		}
	}
	return 0
}

// sendLine passes a line to the sink, unless it has already been sent.
func (t *logTailer) sendLine(line api.LogLine) error {
	if line.Seq <= t.lastSentSeq {
		return nil
	}
	if missing := line.Seq - t.lastSentSeq - 1; missing < line.DroppedLines {
		line.DroppedLines = missing // lines that the client has already received live do not count as dropped
		if missing == 0 {
			line.DroppedBytes = 0
		}
	}

	t.lastSentSeq = line.Seq
	return t.sink.sendLine(line)
}

// httpLogSink is a logSink that writes lines in the response format of GET /v1/jobs/{id}/logs.
type httpLogSink struct{ *rest.Stream }

// sendLine writes a log line. In a server-sent event stream, it first writes a gap event if earlier
// lines were dropped.
func (s httpLogSink) sendLine(line api.LogLine) error {
	if gap := line.GapBefore(); gap != nil {
		if err := s.WriteSSE("gap", gap); err != nil {
			return err
		}
	}
	return s.WriteEvent(fmt.Sprintf("%d.%d%s", line.Attempt, line.Seq, s.EventIDSuffix), "log", line)
}

// sendProgress writes a progress event. Only server-sent event streams include progress.
func (s httpLogSink) sendProgress(p *job.Progress) error {
	return s.WriteSSE("progress", p)
}
