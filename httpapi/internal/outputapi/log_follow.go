package outputapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// logPollInterval is how often the kept log is looked at for lines that did not come
// live: those of an agent on another node, or dropped because the client was slow.
const logPollInterval = time.Second

// maxOutOfOrderBytes bounds the live lines that wait for those in front of them, in bytes; those
// beyond come from the kept log.
const maxOutOfOrderBytes = 256 << 10

// logFollower writes the log of a job as it grows. Lines come twice, live from the
// hub and kept from the machine; what was shown is remembered by attempt and line.
type logFollower struct {
	h  *Handler
	id job.ID
	// sink is whom lines and progress are shown.
	sink logSink
	// onlyAttempt is the one attempt that was asked for; 0 means all from the newest on.
	onlyAttempt int
	// attempt is the one being shown, after its last line that was.
	attempt int
	lastSeq int64
	tail    int
	// outOfOrder are live lines that came before those in front of them.
	outOfOrder      []api.LogLine
	outOfOrderBytes int
}

// logSink is shown what a job logs, in order, and how far its handler is.
type logSink interface {
	line(l api.LogLine) error
	progress(p *job.Progress) error
}

// followLog streams lines until the job ends.
func (h *Handler) followLog(w *rest.Response, r *http.Request, format string, req logRequest) error {
	ctx, stop, err := w.OpenStream(r, rest.FollowMemory)
	if err != nil {
		return err
	}
	defer stop()
	// Live lines first, so that none is lost between the two.
	live := h.Hub.FollowLog(req.id)
	defer live.Close()
	watch := h.Backend.Watch(req.id, false)
	defer watch.Close()
	s := rest.NewStream(w, r, format)
	if s == nil {
		return nil
	}
	h.Backend.EndOnRestore(s)
	s.SendRetryHint()
	f := &logFollower{h: h, sink: logStream{s}, id: req.id, attempt: req.attempt, lastSeq: req.after, tail: req.tail}
	if req.singleAttempt {
		f.onlyAttempt = req.attempt
	}
	if err := f.run(ctx, s, live.C, watch.Wake); err != nil && (!errors.Is(err, job.ErrJobNotFound) || s.Restored()) {
		s.Fail(ctx, err)
	}
	return nil
}

func (f *logFollower) run(ctx context.Context, s *rest.Stream, live <-chan agentconn.LogUpdate, wake <-chan struct{}) error {
	alive, look := rest.NewKeepAliveTicker(), time.NewTicker(logPollInterval)
	defer alive.Stop()
	defer look.Stop()
	j, over, err := f.catchUp(ctx)
	for err == nil && !over {
		if err = s.Flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case u, ok := <-live:
			if !ok {
				live = nil // the hub has ended; what is kept goes on
				continue
			}
			j, over, err = f.handleLiveUpdate(ctx, j, u)
		case <-wake:
			j, over, err = f.catchUp(ctx)
		case <-look.C:
			j, over, err = f.catchUp(ctx)
		case <-alive.C:
			err = s.KeepAlive("")
		}
	}
	if err != nil {
		return err
	}
	if s.Format == rest.MediaSSE {
		if err := s.Event("", "end", endEvent{f.id, j.State}); err != nil {
			return err
		}
	}
	return s.Flush()
}

// catchUp shows what is kept and was not shown, and reports whether there can be
// no more.
func (f *logFollower) catchUp(ctx context.Context) (j *job.Job, over bool, err error) {
	// The job first: the lines of an attempt are recorded before its end is.
	if j, err = f.h.Machine.Job(ctx, f.id); err != nil {
		return nil, false, err
	}
	newest := j.Attempt()
	if f.attempt == 0 {
		f.attempt = newest
	}
	for f.attempt > 0 {
		if err := f.sendStoredLines(ctx, j); err != nil {
			return j, false, err
		}
		if f.onlyAttempt != 0 || f.attempt >= newest {
			break
		}
		f.attempt, f.lastSeq = f.attempt+1, 0
	}
	if err := f.flushOutOfOrder(); err != nil {
		return j, false, err
	}
	over = j.State.Terminal() || f.onlyAttempt != 0 && (f.onlyAttempt < newest || attemptFinished(j, f.onlyAttempt))
	return jobSkeleton(j), over, nil
}

// jobSkeleton is what a follower keeps of a job while it waits: not what may be large.
func jobSkeleton(j *job.Job) *job.Job {
	small := &job.Job{ID: j.ID, State: j.State, Attempts: make([]job.Attempt, len(j.Attempts))}
	for i := range j.Attempts {
		at := &j.Attempts[i]
		small.Attempts[i] = job.Attempt{Number: at.Number, Fence: at.Fence, FinishedAt: at.FinishedAt, OutputBytes: at.OutputBytes}
	}
	return small
}

func attemptFinished(j *job.Job, number int) bool {
	for i := range j.Attempts {
		if j.Attempts[i].Number == number {
			return j.Attempts[i].FinishedAt != 0
		}
	}
	return true // so old that it is no longer kept
}

// sendStoredLines shows the kept lines of the current attempt, page by page.
func (f *logFollower) sendStoredLines(ctx context.Context, j *job.Job) error {
	for {
		page, err := f.h.logPage(ctx, j, logRequest{id: f.id, attempt: f.attempt, after: f.lastSeq, tail: f.tail, limit: 1000}, streamPageBytes)
		if err != nil {
			return err
		}
		f.tail = 0
		for _, l := range page.Lines {
			if err := f.sendLine(l); err != nil {
				return err
			}
		}
		if page.NextAfter == 0 {
			return nil
		}
	}
}

// handleLiveUpdate takes a live update. Lines that do not follow what was shown wait until the
// kept log has closed the gap.
func (f *logFollower) handleLiveUpdate(ctx context.Context, j *job.Job, u agentconn.LogUpdate) (*job.Job, bool, error) {
	number, over := attemptForFence(j, u.Fence), false
	if number == 0 || f.onlyAttempt == 0 && number > f.attempt {
		var err error
		if j, over, err = f.catchUp(ctx); err != nil || over {
			return j, over, err
		}
		number = attemptForFence(j, u.Fence)
	}
	if number == 0 || number != f.attempt {
		return j, over, nil
	}
	if u.Progress != nil {
		if err := f.sink.progress(u.Progress); err != nil {
			return j, over, err
		}
	}
	if u.Dropped > 0 {
		f.outOfOrder, f.outOfOrderBytes = nil, 0 // what was dropped comes from the kept log
	}
	for _, l := range u.Lines {
		f.outOfOrder = append(f.outOfOrder, api.LogLine{Attempt: number, Fence: u.Fence, LogLine: l})
		f.outOfOrderBytes += lineMemory(l)
	}
	return j, over, f.flushOutOfOrder()
}

// flushOutOfOrder shows the early lines that follow what was shown.
func (f *logFollower) flushOutOfOrder() error {
	n := 0
	for _, l := range f.outOfOrder {
		if l.Attempt == f.attempt && l.Seq-l.DroppedLines > f.lastSeq+1 {
			break
		}
		n++
		if l.Attempt != f.attempt {
			continue
		}
		if err := f.sendLine(l); err != nil {
			return err
		}
	}
	for i := range f.outOfOrder {
		if i >= n && f.outOfOrderBytes <= maxOutOfOrderBytes {
			break
		}
		n = max(n, i+1)
		f.outOfOrderBytes -= lineMemory(f.outOfOrder[i].LogLine)
	}
	if n > 0 {
		f.outOfOrder = slices.Delete(f.outOfOrder, 0, n)
	}
	return nil
}

// lineMemory is about what a line keeps in memory.
func lineMemory(l job.LogLine) int { return 64 + len(l.Text) }

// attemptForFence is the number of the attempt with that fence, 0 when there is none.
func attemptForFence(j *job.Job, fence job.Fence) int {
	for i := range j.Attempts {
		if j.Attempts[i].Fence == fence {
			return j.Attempts[i].Number
		}
	}
	return 0
}

func (f *logFollower) sendLine(l api.LogLine) error {
	if l.Seq <= f.lastSeq {
		return nil
	}
	if missing := l.Seq - f.lastSeq - 1; missing < l.DroppedLines {
		l.DroppedLines = missing // the others were shown live
		if missing == 0 {
			l.DroppedBytes = 0
		}
	}
	f.lastSeq = l.Seq
	return f.sink.line(l)
}

// logStream is a logSink that writes the format of GET /v1/jobs/{id}/logs.
type logStream struct{ *rest.Stream }

// line adds a line of a job's log, and before it what is missing in front of it.
func (s logStream) line(l api.LogLine) error {
	if gap := l.GapBefore(); gap != nil && s.Format == rest.MediaSSE {
		if err := s.Event("", "cut", gap); err != nil {
			return err
		}
	}
	return s.Event(lineID(l)+s.IDSuffix, "log", l)
}

// progress adds how far a handler is, where the format has a place for it.
func (s logStream) progress(p *job.Progress) error {
	if s.Format != rest.MediaSSE {
		return nil
	}
	return s.Event("", "progress", p)
}
