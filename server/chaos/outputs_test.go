//go:build linux

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// outputPayload is the payload of a job that sends output.
type outputPayload struct {
	LineCount        int `json:"lines"`
	MaxLinesPerChunk int `json:"at_once"` // the most lines in one part
	ChunkPauseMillis int `json:"pause,omitempty"`
}

// outputLineBytes is how long each line is, in bytes.
const outputLineBytes = 32

// expectedOutput returns n bytes of what an attempt sends, so that each byte says where it belongs.
func expectedOutput(id job.ID, attempt int, from int64, n int) []byte {
	var b bytes.Buffer
	for line := from / outputLineBytes; int64(b.Len()) < from%outputLineBytes+int64(n); line++ {
		fmt.Fprintf(&b, "%014d %05d %010d\n", int64(id), attempt, line)
	}
	return b.Bytes()[from%outputLineBytes:][:n]
}

// outputWorkload submits jobs that send output, and follows each on one node after the other.
type outputWorkload struct {
	jobWorkload *jobWorkload
	violations  *violationLog

	streamReaderWG      sync.WaitGroup
	mu                  sync.Mutex
	finishedStreamCount int
	bytesRead           int64
	bytesMissing        int64
}

// submitAndFollowLoop submits jobs until ctx ends, and reads their streams until streamCtx ends.
func (w *outputWorkload) submitAndFollowLoop(ctx, streamCtx context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 9100))
	c := w.jobWorkload.newShuffledClient(r)
	for n := uint64(0); ctxutil.Sleep(ctx, time.Duration(300+r.IntN(900))*time.Millisecond); n++ {
		p := outputPayload{LineCount: 1 + r.IntN(2000), MaxLinesPerChunk: 100, ChunkPauseMillis: 20 + r.IntN(80)}
		if r.IntN(4) == 0 { // more than is kept for who comes late
			p = outputPayload{LineCount: 20_000 + r.IntN(50_000), MaxLinesPerChunk: 4000, ChunkPauseMillis: 1}
		}
		j, err := c.Submit(ctx, api.Submission{Type: outputJobType, Payload: p, MaxAttempts: 20, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}})
		if err != nil {
			continue // whether it is there or not, nobody follows it
		}
		w.streamReaderWG.Go(func() {
			w.readStream(streamCtx, rand.New(rand.NewPCG(seed, 9200+n)), &streamChecker{jobID: j.ID, linesPerAttempt: p.LineCount})
		})
	}
}

// readStream reads all that comes of a job, each connection on another node.
func (w *outputWorkload) readStream(ctx context.Context, r *rand.Rand, c *streamChecker) {
	for !c.finished && ctx.Err() == nil {
		roundCtx, cancel := context.WithTimeout(ctx, time.Duration(300+r.IntN(3000))*time.Millisecond)
		for p, err := range w.jobWorkload.newShuffledClient(r).Watch(roundCtx, c.jobID, client.WatchOptions{After: c.lastPartID}) {
			if err != nil {
				break
			}
			if problem := c.checkPart(&p); problem != "" {
				w.violations.add(18, "job %d, after %q: %s", c.jobID, c.lastPartID, problem)
				cancel()
				return
			}
		}
		cancel()
		ctxutil.Sleep(ctx, 10*time.Millisecond)
	}
	if !c.finished {
		w.violations.add(18, "the stream of job %d has not ended", c.jobID)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.finishedStreamCount, w.bytesRead, w.bytesMissing = w.finishedStreamCount+1, w.bytesRead+c.bytesRead, w.bytesMissing+c.bytesMissing
}

// streamChecker is what a reader has of the stream of a job.
type streamChecker struct {
	jobID           job.ID
	linesPerAttempt int // that each attempt sends
	attempt         int
	nextByteOffset  int64
	lastPartID      string
	finished        bool

	bytesRead, bytesMissing int64
}

// checkPart takes the next part: what comes goes on where the last part ended, or says how much is
// missing. It returns what is wrong with it.
func (c *streamChecker) checkPart(p *api.JobPart) (problem string) {
	if p.Attempt < c.attempt || c.finished {
		return fmt.Sprintf("attempt %d comes after attempt %d", p.Attempt, c.attempt)
	}
	if p.Attempt > c.attempt {
		c.attempt, c.nextByteOffset = p.Attempt, 0
	}
	c.nextByteOffset += p.Missing
	c.bytesMissing += p.Missing
	if n := len(p.DataBytes); n > 0 {
		if want := expectedOutput(c.jobID, c.attempt, c.nextByteOffset, n); !bytes.Equal(want, p.DataBytes) {
			return fmt.Sprintf("at byte %d of attempt %d come %d bytes that begin with %q, not with %q", c.nextByteOffset, c.attempt, n, p.DataBytes[:min(n, outputLineBytes)], want[:min(n, outputLineBytes)])
		}
		c.nextByteOffset += int64(n)
		c.bytesRead += int64(n)
	}
	if !strings.HasSuffix(p.ID, fmt.Sprintf(".%d", c.nextByteOffset)) {
		return fmt.Sprintf("the id %s does not say that %d bytes were there", p.ID, c.nextByteOffset)
	}
	c.lastPartID = p.ID
	if p.End == nil {
		return ""
	}
	c.finished = true
	if whole := int64(c.linesPerAttempt) * outputLineBytes; p.End.State == job.Completed && c.nextByteOffset != whole {
		return fmt.Sprintf("it ends after %d of %d bytes", c.nextByteOffset, whole)
	}
	return ""
}
