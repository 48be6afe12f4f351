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

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// sending is the payload of a job that sends output.
type sending struct {
	Lines  int `json:"lines"`
	AtOnce int `json:"at_once"`         // the most lines in one part
	Pause  int `json:"pause,omitempty"` // milliseconds after each part
}

// outputLine is how long each line is, in bytes.
const outputLine = 32

// outputOf returns n bytes of what an attempt sends, so that each byte says where it belongs.
func outputOf(id job.ID, attempt int, from int64, n int) []byte {
	var b bytes.Buffer
	for line := from / outputLine; int64(b.Len()) < from%outputLine+int64(n); line++ {
		fmt.Fprintf(&b, "%014d %05d %010d\n", int64(id), attempt, line)
	}
	return b.Bytes()[from%outputLine:][:n]
}

// outputLoad submits jobs that send output, and follows each on one node after the other.
type outputLoad struct {
	load  *jobLoad
	found *findings

	following sync.WaitGroup
	mu        sync.Mutex
	streams   int
	read      int64
	missing   int64
}

// submit goes on until ctx ends; the jobs are followed until watching ends.
func (l *outputLoad) submit(ctx, watching context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 9100))
	c := l.load.client(r)
	for n := uint64(0); pauseFor(ctx, time.Duration(300+r.IntN(900))*time.Millisecond); n++ {
		s := sending{Lines: 1 + r.IntN(2000), AtOnce: 100, Pause: 20 + r.IntN(80)}
		if r.IntN(4) == 0 { // more than is kept for who comes late
			s = sending{Lines: 20_000 + r.IntN(50_000), AtOnce: 4000, Pause: 1}
		}
		j, err := c.Submit(ctx, client.Submission{Type: outputType, Payload: s, MaxAttempts: 20, Retry: client.Retry{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}})
		if err != nil {
			continue // whether it is there or not, nobody follows it
		}
		l.following.Go(func() { l.follow(watching, rand.New(rand.NewPCG(seed, 9200+n)), &followed{id: j.ID, lines: s.Lines}) })
	}
}

// follow reads all that comes of a job, each connection on another node.
func (l *outputLoad) follow(ctx context.Context, r *rand.Rand, x *followed) {
	for !x.over && ctx.Err() == nil {
		some, cancel := context.WithTimeout(ctx, time.Duration(300+r.IntN(3000))*time.Millisecond)
		for p, err := range l.load.client(r).Watch(some, x.id, client.WatchOptions{After: x.last}) {
			if err != nil {
				break
			}
			if wrong := x.take(&p); wrong != "" {
				l.found.violated(18, "job %d, after %q: %s", x.id, x.last, wrong)
				cancel()
				return
			}
		}
		cancel()
		pauseFor(ctx, 10*time.Millisecond)
	}
	if !x.over {
		l.found.violated(18, "the stream of job %d has not ended", x.id)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams, l.read, l.missing = l.streams+1, l.read+x.read, l.missing+x.missing
}

// followed is what a reader has of the stream of a job.
type followed struct {
	id      job.ID
	lines   int // that each attempt sends
	attempt int
	at      int64
	last    string // id of the last part
	over    bool

	read, missing int64
}

// take takes the next part: what comes goes on where the last part ended, or says how much is
// missing. It returns what is wrong with it.
func (x *followed) take(p *client.JobPart) (wrong string) {
	if p.Attempt < x.attempt || x.over {
		return fmt.Sprintf("attempt %d comes after attempt %d", p.Attempt, x.attempt)
	}
	if p.Attempt > x.attempt {
		x.attempt, x.at = p.Attempt, 0
	}
	x.at += p.Missing
	x.missing += p.Missing
	if n := len(p.DataBytes); n > 0 {
		if want := outputOf(x.id, x.attempt, x.at, n); !bytes.Equal(want, p.DataBytes) {
			return fmt.Sprintf("at byte %d of attempt %d come %d bytes that begin with %q, not with %q", x.at, x.attempt, n, p.DataBytes[:min(n, outputLine)], want[:min(n, outputLine)])
		}
		x.at += int64(n)
		x.read += int64(n)
	}
	if !strings.HasSuffix(p.ID, fmt.Sprintf(".%d", x.at)) {
		return fmt.Sprintf("the id %s does not say that %d bytes were there", p.ID, x.at)
	}
	x.last = p.ID
	if p.End == nil {
		return ""
	}
	x.over = true
	if whole := int64(x.lines) * outputLine; p.End.State == job.Completed && x.at != whole {
		return fmt.Sprintf("it ends after %d of %d bytes", x.at, whole)
	}
	return ""
}
