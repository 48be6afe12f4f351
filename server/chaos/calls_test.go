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
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// callWorkload calls agents and records the outcome of each call.
type callWorkload struct {
	jobWorkload *jobWorkload
	http        *http.Client
	agentIDs    []string

	mu          sync.Mutex
	callRecords []*callRecord
}

// callRecord holds the options and the outcome of a call.
type callRecord struct {
	token string
	// targetAgentID is the ID of the agent to call. It is empty for a broadcast, and for a call
	// that any agent may handle.
	targetAgentID string
	broadcast     bool
	opts          client.CallOptions
	wantPartCount int

	elapsed time.Duration
	answers []api.CallReply
	// receivedParts holds the streamed parts of the replies in order of arrival.
	receivedParts []callPart
	end           *api.CallEnd
	// errorCode is the error code if the request failed.
	errorCode string
}

// callTimeout is the client-side deadline for a call.
const callTimeout = 12 * time.Second

// run makes calls sequentially until ctx is done.
func (w *callWorkload) run(ctx context.Context, seed, workerID uint64) {
	r := rand.New(rand.NewPCG(seed, 9000+workerID))
	c := w.jobWorkload.newShuffledClient(r, credentials.submitter)
	for n := 0; ctxutil.Sleep(ctx, time.Duration(40+r.IntN(80))*time.Millisecond); n++ {
		if n%50 == 49 {
			c = w.jobWorkload.newShuffledClient(r, credentials.submitter)
		}
		record := w.randomCall(r, fmt.Sprintf("%d-%d", workerID, n))
		p := callPayload{Token: record.token, PartCount: record.wantPartCount}
		limit := callTimeout
		switch k := r.IntN(20); {
		case k == 0: // make the handler run forever, and abandon the call after 300 ms
			p.SleepSteps, record.opts.Timeout, limit = 1<<30, 24*time.Hour, 300*time.Millisecond
		case k < 6, k < 12 && record.targetAgentID == "" && !record.broadcast:
			p.SleepSteps = r.IntN(30)
		}
		roundCtx, cancel := context.WithTimeout(ctx, limit)
		start := time.Now()
		if record.targetAgentID != "" && record.wantPartCount == 0 && r.IntN(2) == 0 {
			w.callPlain(roundCtx, r, record, p)
		} else {
			w.callStreaming(roundCtx, c, record, p)
		}
		record.elapsed = time.Since(start)
		cancel()
		w.mu.Lock()
		w.callRecords = append(w.callRecords, record)
		w.mu.Unlock()
	}
}

// randomCall returns a call with a random target and random timeouts.
func (w *callWorkload) randomCall(r *rand.Rand, token string) *callRecord {
	record := &callRecord{token: token, opts: client.CallOptions{Timeout: time.Duration(300+r.IntN(1500)) * time.Millisecond}}
	switch r.IntN(5) {
	case 0, 1:
		record.targetAgentID = w.agentIDs[r.IntN(len(w.agentIDs))]
		record.opts.Agent = record.targetAgentID
	case 2:
		record.broadcast, record.opts.Target, record.opts.MaxReplies = true, "all", r.IntN(2)
	default:
	}
	if r.IntN(3) == 0 {
		record.wantPartCount = 1 + r.IntN(20)
	}
	if r.IntN(4) == 0 {
		record.opts.IdleTimeout = 250 * time.Millisecond
	}
	return record
}

// callStreaming makes a streaming call and records its parts, replies and end message.
func (w *callWorkload) callStreaming(ctx context.Context, c *client.Client, r *callRecord, payload callPayload) {
	for p, err := range c.Call(ctx, callJobType, payload, r.opts) {
		if err != nil {
			r.errorCode = errorCodeOf(err)
			return
		}
		switch {
		case p.Reply != nil:
			r.answers = append(r.answers, *p.Reply)
		case p.End != nil:
			r.end = p.End
		case len(p.Data) > 0:
			var part callPart
			if err := json.Unmarshal(p.Data, &part); err != nil {
				part.Token = string(p.Data)
			}
			if part.Agent != p.Agent {
				part.Agent = fmt.Sprintf("%s (attributed to %s)", part.Agent, p.Agent)
			}
			r.receivedParts = append(r.receivedParts, part)
		}
	}
}

// callPlain makes a call with a plain HTTP request, as curl would. The response contains only the
// result.
func (w *callWorkload) callPlain(ctx context.Context, r *rand.Rand, record *callRecord, payload callPayload) {
	body, err := json.Marshal(payload)
	if err != nil {
		panic(err)
	}
	url := w.jobWorkload.addrs[r.IntN(len(w.jobWorkload.addrs))] + "/v1/agents/" + record.targetAgentID + "/call/" + callJobType + "?timeout=" + strconv.FormatInt(record.opts.Timeout.Milliseconds(), 10) + "ms"
	record.opts.IdleTimeout = 0
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	req.GetBody = nil // prevent net/http from retrying the request
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+credentials.submitter)
	resp, err := w.http.Do(req)
	if err != nil {
		record.errorCode = client.CodeNoResponse
		return
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		record.errorCode = client.CodeNoResponse
		return
	}
	if resp.StatusCode == http.StatusOK {
		record.answers = []api.CallReply{{Agent: record.targetAgentID, Outcome: job.Completed.String(), Result: text}}
		record.end = &api.CallEnd{Reason: "all_replied", CalledAgentCount: 1}
		return
	}
	var p struct {
		Code string `json:"code"`
	}
	_ = json.Unmarshal(text, &p)
	record.errorCode = cmp.Or(p.Code, resp.Status)
}

func errorCodeOf(err error) string {
	if e, ok := asClientError(err); ok {
		return e.Code
	}
	return err.Error()
}
