//go:build linux

package chaos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// callWorkload has agents answer calls, and remembers what came of each.
type callWorkload struct {
	jobWorkload *jobWorkload
	http        *http.Client
	agentIDs    []string

	mu          sync.Mutex
	callRecords []*callRecord
}

// callRecord is a call and what came of it.
type callRecord struct {
	token string
	// targetAgentID is empty if any one agent may reply, or if broadcast is set.
	targetAgentID string
	broadcast     bool
	opts          client.CallOptions
	wantPartCount int

	elapsed time.Duration
	answers []api.CallAnswer
	// receivedParts are the parts of the answers, as they came.
	receivedParts []callPart
	end           *api.CallEnd
	// errorCode is the code of the error that came instead of all that.
	errorCode string
}

// callTimeout is for how long a caller waits that hears nothing, not even of the end.
const callTimeout = 12 * time.Second

// run makes one call after the other until ctx ends.
func (w *callWorkload) run(ctx context.Context, seed, workerID uint64) {
	r := rand.New(rand.NewPCG(seed, 9000+workerID))
	c := w.jobWorkload.newShuffledClient(r)
	for n := 0; ctxutil.Sleep(ctx, time.Duration(40+r.IntN(80))*time.Millisecond); n++ {
		if n%50 == 49 {
			c = w.jobWorkload.newShuffledClient(r)
		}
		x := w.randomCall(r, fmt.Sprintf("%d-%d", workerID, n))
		q := callPayload{Token: x.token, PartCount: x.wantPartCount}
		limit := callTimeout
		switch k := r.IntN(20); {
		case k == 0: // the caller leaves, and the handler would go on for ever
			q.SleepSteps, x.opts.Timeout, limit = 1<<30, 24*time.Hour, 300*time.Millisecond
		case k < 6, k < 12 && x.targetAgentID == "" && !x.broadcast:
			q.SleepSteps = r.IntN(30)
		}
		roundCtx, cancel := context.WithTimeout(ctx, limit)
		start := time.Now()
		if x.targetAgentID != "" && x.wantPartCount == 0 && r.IntN(2) == 0 {
			w.callPlain(roundCtx, r, x, q)
		} else {
			w.callStreaming(roundCtx, c, x, q)
		}
		x.elapsed = time.Since(start)
		cancel()
		w.mu.Lock()
		w.callRecords = append(w.callRecords, x)
		w.mu.Unlock()
	}
}

// randomCall says who is asked, and when the call ends.
func (w *callWorkload) randomCall(r *rand.Rand, token string) *callRecord {
	x := &callRecord{token: token, opts: client.CallOptions{Timeout: time.Duration(300+r.IntN(1500)) * time.Millisecond}}
	switch r.IntN(5) {
	case 0, 1:
		x.targetAgentID = w.agentIDs[r.IntN(len(w.agentIDs))]
		x.opts.Agent = x.targetAgentID
	case 2:
		x.broadcast, x.opts.Target, x.opts.Enough = true, "all", r.IntN(2)
	default:
	}
	if r.IntN(3) == 0 {
		x.wantPartCount = 1 + r.IntN(20)
	}
	if r.IntN(4) == 0 {
		x.opts.IdleTimeout = 250 * time.Millisecond
	}
	return x
}

// callStreaming makes a call of which everything is heard as it comes.
func (w *callWorkload) callStreaming(ctx context.Context, c *client.Client, x *callRecord, q callPayload) {
	for p, err := range c.Call(ctx, callJobType, q, x.opts) {
		if err != nil {
			x.errorCode = errorCodeOf(err)
			return
		}
		switch {
		case p.Answer != nil:
			x.answers = append(x.answers, *p.Answer)
		case p.End != nil:
			x.end = p.End
		case len(p.Data) > 0:
			var s callPart
			if err := json.Unmarshal(p.Data, &s); err != nil {
				s.Token = string(p.Data)
			}
			if s.Agent != p.Agent {
				s.Agent = fmt.Sprintf("%s, heard of %s", s.Agent, p.Agent)
			}
			x.receivedParts = append(x.receivedParts, s)
		}
	}
}

// callPlain makes a call of which only the answer is heard, as one does with curl.
func (w *callWorkload) callPlain(ctx context.Context, r *rand.Rand, x *callRecord, q callPayload) {
	body, err := json.Marshal(q)
	if err != nil {
		panic(err)
	}
	url := w.jobWorkload.addrs[r.IntN(len(w.jobWorkload.addrs))] + "/v1/agents/" + x.targetAgentID + "/call/" + callJobType + "?timeout=" + strconv.FormatInt(x.opts.Timeout.Milliseconds(), 10) + "ms"
	x.opts.IdleTimeout = 0
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	req.GetBody = nil // net/http must not repeat it by itself
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+apiToken)
	resp, err := w.http.Do(req)
	if err != nil {
		x.errorCode = client.CodeNoResponse
		return
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		x.errorCode = client.CodeNoResponse
		return
	}
	if resp.StatusCode == http.StatusOK {
		x.answers = []api.CallAnswer{{Agent: x.targetAgentID, Outcome: job.Completed.String(), Result: text}}
		x.end = &api.CallEnd{Reason: "answered", CalledAgentCount: 1}
		return
	}
	var p struct {
		Code string `json:"code"`
	}
	_ = json.Unmarshal(text, &p)
	x.errorCode = cmp.Or(p.Code, resp.Status)
}

func errorCodeOf(err error) string {
	if e, ok := asClientError(err); ok {
		return e.Code
	}
	return err.Error()
}
