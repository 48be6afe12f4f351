//go:build linux

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// outputPayload is the payload of a job that streams output.
type outputPayload struct {
	LineCount        int `json:"lines"`
	MaxLinesPerChunk int `json:"at_once"`
	ChunkPauseMillis int `json:"pause,omitempty"`
}

// outputLineBytes is the length of each output line.
const outputLineBytes = 32

// expectedOutput returns n bytes of an attempt's output, starting at offset from. Each line
// contains the job ID, attempt and line number, so misplaced bytes can be detected.
func expectedOutput(id job.ID, attempt int, from int64, n int) []byte {
	var b bytes.Buffer
	for line := from / outputLineBytes; int64(b.Len()) < from%outputLineBytes+int64(n); line++ {
		fmt.Fprintf(&b, "%014d %05d %010d\n", int64(id), attempt, line)
	}
	return b.Bytes()[from%outputLineBytes:][:n]
}

// outputWorkload submits jobs that stream output, and reads each stream while switching between
// nodes.
type outputWorkload struct {
	jobWorkload *jobWorkload
	violations  *violationLog

	streamReaderWG      sync.WaitGroup
	mu                  sync.Mutex
	finishedStreamCount int
	bytesRead           int64
	bytesMissing        int64
}

// submitAndFollowLoop submits jobs until ctx is done, and reads their streams until streamCtx is
// done.
func (w *outputWorkload) submitAndFollowLoop(ctx, streamCtx context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 9100))
	c := w.jobWorkload.newShuffledClient(r, credentials.submitter)
	for n := uint64(0); ctxutil.Sleep(ctx, time.Duration(300+r.IntN(900))*time.Millisecond); n++ {
		p := outputPayload{LineCount: 1 + r.IntN(2000), MaxLinesPerChunk: 100, ChunkPauseMillis: 20 + r.IntN(80)}
		if r.IntN(4) == 0 { // sometimes overflow the buffer that holds output for late readers
			p = outputPayload{LineCount: 20_000 + r.IntN(50_000), MaxLinesPerChunk: 4000, ChunkPauseMillis: 1}
		}
		j, err := c.Submit(ctx, api.Submission{Type: outputJobType, Payload: p, MaxAttempts: 20, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}})
		if err != nil {
			continue // the job may have been created despite the error, but its output stream is not checked
		}
		w.streamReaderWG.Go(func() {
			w.readStream(streamCtx, rand.New(rand.NewPCG(seed, 9200+n)), &streamChecker{jobID: j.ID, linesPerAttempt: p.LineCount})
		})
	}
}

// followStream passes the parts of a job's stream to check, reconnecting to a random node every few
// seconds. It returns an error if check reports a problem, or if ctx is done before the stream ends.
func (jw *jobWorkload) followStream(ctx context.Context, r *rand.Rand, id job.ID, check func(*api.JobPart) (problem string)) error {
	for lastPartID := ""; ctx.Err() == nil; ctxutil.Sleep(ctx, 10*time.Millisecond) {
		roundCtx, cancel := context.WithTimeout(ctx, time.Duration(300+r.IntN(3000))*time.Millisecond)
		for p, err := range jw.newShuffledClient(r, credentials.submitter).Jobs.Watch(roundCtx, id, client.WatchOptions{After: lastPartID}) {
			if err != nil {
				break
			}
			if problem := check(&p); problem != "" {
				cancel()
				return fmt.Errorf("after %q: %s", lastPartID, problem)
			}
			if p.End != nil {
				cancel()
				return nil
			}
			lastPartID = p.ID
		}
		cancel()
	}
	return errors.New("the stream did not end")
}

// readStream checks a job's stream to its end.
func (w *outputWorkload) readStream(ctx context.Context, r *rand.Rand, c *streamChecker) {
	if err := w.jobWorkload.followStream(ctx, r, c.jobID, c.checkPart); err != nil {
		w.violations.add(18, "job %d: %v", c.jobID, err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.finishedStreamCount, w.bytesRead, w.bytesMissing = w.finishedStreamCount+1, w.bytesRead+c.bytesRead, w.bytesMissing+c.bytesMissing
}

// streamChecker tracks and validates a reader's position in a job's output stream.
type streamChecker struct {
	jobID           job.ID
	linesPerAttempt int
	attempt         int
	nextByteOffset  int64
	finished        bool

	bytesRead, bytesMissing int64
}

// checkPart checks that p has the bytes expected at the reader's position in the stream. If the
// stream skipped any bytes, p.Missing must say how many. checkPart returns a description of the
// problem, or "" if there is none.
func (c *streamChecker) checkPart(p *api.JobPart) (problem string) {
	if p.Attempt < c.attempt || c.finished {
		return fmt.Sprintf("got a part of attempt %d after attempt %d", p.Attempt, c.attempt)
	}
	if p.Attempt > c.attempt && c.nextByteOffset > 0 {
		return fmt.Sprintf("attempt %d began, but the %d bytes of attempt %d were not discarded", p.Attempt, c.nextByteOffset, c.attempt)
	}
	c.attempt = p.Attempt
	if p.Discard > 0 { // the job has no steps, so the next attempt replaces all of the output
		if p.Discard != c.nextByteOffset {
			return fmt.Sprintf("discarded %d of the %d bytes of attempt %d", p.Discard, c.nextByteOffset, c.attempt)
		}
		c.attempt, c.nextByteOffset = c.attempt+1, 0
	}
	c.nextByteOffset += p.Missing
	c.bytesMissing += p.Missing
	if n := len(p.DataBytes); n > 0 {
		if want := expectedOutput(c.jobID, c.attempt, c.nextByteOffset, n); !bytes.Equal(want, p.DataBytes) {
			return fmt.Sprintf("at offset %d of attempt %d: got %d bytes starting with %q, want %q", c.nextByteOffset, c.attempt, n, p.DataBytes[:min(n, outputLineBytes)], want[:min(n, outputLineBytes)])
		}
		c.nextByteOffset += int64(n)
		c.bytesRead += int64(n)
	}
	if !strings.HasSuffix(p.ID, fmt.Sprintf(".%d", c.nextByteOffset)) {
		return fmt.Sprintf("part ID %s does not end with the offset %d", p.ID, c.nextByteOffset)
	}
	if p.End == nil {
		return ""
	}
	c.finished = true
	if whole := int64(c.linesPerAttempt) * outputLineBytes; p.End.State == job.Completed && c.nextByteOffset != whole {
		return fmt.Sprintf("the stream ended after %d of %d bytes", c.nextByteOffset, whole)
	}
	return ""
}
