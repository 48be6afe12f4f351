package outputapi

import (
	"context"
	"math"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// outputRetryInterval is how long a fetch waits before it retries a failed request to the
	// agent's node.
	//
	// While the job's attempt is running, a fetch retries without limit. After the attempt has
	// finished, a fetch retries only if that node is overloaded, and at most maxOutputRetries
	// times.
	outputRetryInterval = 500 * time.Millisecond
	maxOutputRetries    = 20
	// outputIdleTimeoutAfterEnd is how long a stream waits for another output chunk after the
	// attempt has been recorded as finished.
	outputIdleTimeoutAfterEnd = 2 * time.Second
)

// Fetch receives the output of one attempt, from storage and from its agent's node.
type Fetch struct {
	// Chunks is closed when the output ends or the fetch is cancelled.
	Chunks <-chan *wire.Chunk
	// MarkRecorded must be called when the job's row shows that the attempt has finished.
	MarkRecorded context.CancelFunc
	cancel       context.CancelFunc
}

// OpenOutput starts to fetch the output of an attempt. The caller needs none of it from the offset limit on. OpenOutput
// does not retain j, which can be large.
func (h *Handler) OpenOutput(ctx context.Context, j *model.Job, number int, limit int64, opts agentconn.OutputOptions) Fetch {
	ctx, cancel := context.WithCancel(ctx)
	recordedCtx, markRecorded := context.WithCancel(ctx)
	chunks := make(chan *wire.Chunk)

	attempt := AttemptOf(j, number)
	opts.Job = j.ID
	opts.Fence = attempt.Fence
	opts.AttemptEnded = attempt.FinishedAt != 0
	opts.MarksGaps = true
	if opts.AttemptEnded && attempt.OutputBytes > 0 { // an attempt that ends without a result has no size
		limit = min(limit, attempt.OutputBytes)
	}

	f := &fetcher{h: h, namespace: j.Namespace, attempt: attempt, limit: limit, opts: opts, chunks: chunks}
	go func() {
		defer close(chunks)
		f.run(ctx, recordedCtx)
	}()
	return Fetch{Chunks: chunks, MarkRecorded: markRecorded, cancel: cancel}
}

// Close cancels the fetch, if any, and resets f.
func (f *Fetch) Close() {
	if f.cancel != nil {
		f.cancel()
	}
	*f = Fetch{}
}

// fetcher is the goroutine of a Fetch. opts.Offset is its position in the attempt's output.
type fetcher struct {
	h         *Handler
	namespace string
	attempt   job.Attempt
	limit     int64
	opts      agentconn.OutputOptions
	chunks    chan<- *wire.Chunk
}

// run sends the attempt's stored output, and then its live output until that ends. recordedCtx is cancelled when
// the attempt has finished.
func (f *fetcher) run(ctx, recordedCtx context.Context) {
	if f.attempt.Fence == 0 {
		return // the attempt has been dropped from the job's history
	}

	// If the attempt ran in another cluster, from whose backup this one was restored, any output that a
	// node has buffered under the same fencing token belongs to a different attempt.
	if uint64(f.attempt.Fence) >= f.h.Machine.Settings().ForeignRestoreIndex {
		f.followAgent(ctx, recordedCtx)
	}
	f.sendStored(ctx, math.MaxInt64, true)
}

// followAgent reads the output from the agent's node. If the agent reconnects to another node, it switches to that node.
func (f *fetcher) followAgent(ctx, recordedCtx context.Context) {
	for retries := 0; ctx.Err() == nil; {
		// The node may still have what storage lacks, so no gap is accepted before the node has been asked.
		f.sendStored(ctx, math.MaxInt64, false)
		if f.opts.Offset >= f.limit {
			return
		}

		// Follow the agent to its current node, unless the attempt has ended since the fetch began.
		endedMeanwhile := f.opts.AttemptEnded && f.attempt.FinishedAt == 0
		agent, err := f.h.Machine.Agent(model.KeyOf(f.namespace, f.attempt.Agent))
		if err == nil && agent.Node != "" && !endedMeanwhile {
			f.attempt.Node = agent.Node
		}

		err = f.readFromNode(ctx, recordedCtx)
		if err == nil {
			return
		}

		if !f.opts.AttemptEnded {
			// recordedCtx is cancelled when the attempt finishes, which cuts the sleep short.
			f.opts.AttemptEnded = !ctxutil.Sleep(recordedCtx, outputRetryInterval)
			continue
		}

		if retries == maxOutputRetries || job.KindOf(err) != job.Overloaded {
			return
		}
		retries++
		ctxutil.Sleep(ctx, outputRetryInterval)
	}
}

// readFromNode reads the output from one node, and fills its gaps from storage.
//
// The node should end the stream when the attempt finishes, but it may fail to do so. An idle timer
// therefore starts when recordedCtx is cancelled, which means that the attempt has finished. The
// timer cancels the stream if no chunk arrives for outputIdleTimeoutAfterEnd.
func (f *fetcher) readFromNode(ctx, recordedCtx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	idleTimer := time.AfterFunc(outputIdleTimeoutAfterEnd, stop)
	idleTimer.Stop() // the timer must not run until the attempt finishes
	defer idleTimer.Stop()
	if !f.opts.AttemptEnded {
		stopWatching := context.AfterFunc(recordedCtx, func() { idleTimer.Reset(outputIdleTimeoutAfterEnd) })
		defer stopWatching()
	}

	return f.h.Hub.StreamOutput(ctx, f.attempt.Node, f.opts, func(c *wire.Chunk) error {
		if c.OutputOffset > f.opts.Offset {
			// The agent's node releases JSON output once the leader has stored it, which this node may not have applied yet.
			if len(c.Bytes) == 0 {
				f.h.TryCatchUp(ctx)
			}
			f.sendStored(ctx, c.OutputOffset, true)
		}
		if c.OutputLength() > 0 {
			f.send(ctx, c)
		}

		if recordedCtx.Err() != nil && !f.opts.AttemptEnded {
			idleTimer.Reset(outputIdleTimeoutAfterEnd)
		}
		return ctx.Err()
	})
}

// sendStored sends the stored output up to the offset end. Unless skipsGaps is set, it stops at the first gap. The
// streams report output that it cannot read as missing.
func (f *fetcher) sendStored(ctx context.Context, end int64, skipsGaps bool) {
	for f.opts.Offset < min(end, f.limit) {
		start := f.opts.Offset
		batch, err := f.h.Machine.Query().StoredOutput(ctx, f.opts.Job, f.attempt.Number, start)
		if err != nil || batch.Offset > start && !skipsGaps {
			return
		}

		for c := range agentconn.OutputChunks(batch, start) {
			if c.OutputOffset+c.OutputLength() > end || !f.send(ctx, &c) {
				return
			}
		}
		if f.opts.Offset == start {
			return
		}
	}
}

// send passes c to the stream and moves past it. It returns false if ctx has ended.
func (f *fetcher) send(ctx context.Context, c *wire.Chunk) bool {
	if ctx.Err() != nil {
		return false // the output before c may have been cut short
	}
	select {
	case f.chunks <- c:
		f.opts.Offset = c.OutputOffset + c.OutputLength()
		return true
	case <-ctx.Done():
		return false
	}
}
