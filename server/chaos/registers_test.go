//go:build linux

package chaos

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mrand "math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// registerWorkload tests that writes are applied exactly once and that reads are linearizable. A
// register is a job that no agent handles, so only clients change it. A write either cancels or
// retries the job, and each successful write creates a new revision.
type registerWorkload struct {
	addrs      []string
	http       *http.Client
	violations *violationLog

	mu                sync.Mutex
	registers         []*register
	opCount           atomic.Int64
	unknownWriteCount atomic.Int64
}

// register is a job and the history of operations on it.
type register struct {
	token string
	jobID int64

	mu                sync.Mutex
	opHistory         []registerOp
	unknownWriteCount int // writes with an unknown outcome
	lastWriteLogIndex uint64
}

// These are the values of registerOp.Kind.
const (
	opRead = iota
	opCancel
	opRetry
)

// registerOp is one operation on a register. Times are nanoseconds since processStart.
type registerOp struct {
	Client         int    `json:"c"`
	Kind           int    `json:"k"`
	CalledAt       int64  `json:"b"`
	ReturnedAt     int64  `json:"e"`    // 0 if the operation never returned
	Succeeded      bool   `json:"ok"`   // for a write, whether it was applied
	OutcomeUnknown bool   `json:"open"` // the write may or may not have been applied
	Rev            uint64 `json:"rev,omitempty"`
	State          string `json:"st,omitempty"`
	NodeIndex      int    `json:"n"`
	Note           string `json:"note,omitempty"`
}

func newRegisterWorkload(addrs []string, l *violationLog) *registerWorkload {
	return &registerWorkload{
		addrs: addrs, violations: l,
		http: newHTTPClient(&http.Transport{MaxIdleConnsPerHost: 32}),
	}
}

// response is the outcome of a single HTTP request.
type response struct {
	status      int
	errorCode   string
	logIndex    uint64
	decodedBody struct {
		ID    int64  `json:"id"`
		State string `json:"state"`
		Rev   uint64 `json:"revision"`
		Items []struct {
			ID int64 `json:"id"`
		} `json:"items"`
	}
	replayed bool // the node returned a stored response
	err      error
}

// succeeded reports whether the request was applied.
func (r response) succeeded() bool { return r.err == nil && r.status/100 == 2 }

// conflicted reports whether the state machine rejected the request.
func (r response) conflicted() bool { return r.err == nil && r.status == http.StatusConflict }

// notApplied reports whether the request certainly had no effect. If succeeded, conflicted and
// notApplied all return false, the outcome is unknown.
func (r response) notApplied() bool {
	if r.err != nil {
		return errors.Is(r.err, syscall.ECONNREFUSED)
	}
	return r.status == http.StatusServiceUnavailable || r.status == http.StatusTooManyRequests
}

// requestOnce sends a request to one node without retrying.
func (rw *registerWorkload) requestOnce(ctx context.Context, node int, method, path, request string, body any) response {
	limit, cancel := context.WithTimeout(ctx, 8*time.Second)
	defer cancel()
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			panic(err)
		}
	}
	req, err := http.NewRequestWithContext(limit, method, rw.addrs[node]+path, bytes.NewReader(text))
	if err != nil {
		panic(err)
	}
	req.GetBody = nil // prevent net/http from retrying the request
	if method != http.MethodGet {
		req.Header.Set("Orrery-Request-Id", request)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	req.Header.Set("Authorization", "Bearer "+credentials.operator)
	resp, err := rw.http.Do(req)
	if err != nil {
		return response{err: err}
	}
	defer resp.Body.Close()
	r := response{status: resp.StatusCode, replayed: resp.Header.Get("Orrery-Replayed") == "true"}
	r.logIndex, _ = strconv.ParseUint(resp.Header.Get("Orrery-Index"), 10, 64)
	text, err = io.ReadAll(resp.Body)
	if err != nil {
		return response{err: err}
	}
	if r.succeeded() {
		r.err = json.Unmarshal(text, &r.decodedBody)
	} else {
		var p struct {
			Code string `json:"code"`
		}
		_ = json.Unmarshal(text, &p)
		r.errorCode = p.Code
	}
	return r
}

// requestWithRetry sends a write to a random node. If the write neither succeeds nor conflicts, it
// is retried once on the next node, with the same request ID. The open result is true if the
// outcome is still unknown.
func (rw *registerWorkload) requestWithRetry(ctx context.Context, r *mrand.Rand, method, path string, body any) (a response, open bool, node int) {
	request := rand.Text()
	node = r.IntN(len(rw.addrs))
	for attempt := range 2 {
		a = rw.requestOnce(ctx, node, method, path, request, body)
		switch {
		case a.succeeded(), a.conflicted():
			return a, false, node
		case !a.notApplied():
			open = true
		}
		if attempt == 0 {
			node = (node + 1) % len(rw.addrs)
			ctxutil.Sleep(ctx, 50*time.Millisecond)
		}
	}
	return a, open, node
}

// create submits a job to serve as a new register.
func (rw *registerWorkload) create(ctx context.Context, r *mrand.Rand) (*register, error) {
	token := rand.Text()
	body := map[string]any{"type": "register", "queue": "registers", "idempotency_key": token, "metadata": map[string]string{"token": token}}
	for range 200 {
		response, _, _ := rw.requestWithRetry(ctx, r, http.MethodPost, "/v1/jobs", body)
		if response.succeeded() {
			x := &register{token: token, jobID: response.decodedBody.ID, lastWriteLogIndex: response.logIndex}
			rw.mu.Lock()
			rw.registers = append(rw.registers, x)
			rw.mu.Unlock()
			return x, nil
		}
		if !ctxutil.Sleep(ctx, 100*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
	return nil, errors.New("could not create a register")
}

// These limits keep each history small enough for the linearizability checker.
const (
	maxRegisterOps   = 400
	maxUnknownWrites = 4
)

// run creates a register and runs concurrent writers and readers on it. When the register's history
// has too many operations or too many writes with an unknown outcome, run starts over with a new
// register. It returns when ctx is done.
func (rw *registerWorkload) run(ctx context.Context, seed uint64, slot int, interval time.Duration) {
	r := mrand.New(mrand.NewPCG(seed, 5000+uint64(slot)))
	for ctx.Err() == nil {
		register, err := rw.create(ctx, r)
		if err != nil {
			continue
		}
		roundCtx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for workerID := range 4 {
			rr := mrand.New(mrand.NewPCG(r.Uint64(), uint64(workerID)))
			wg.Go(func() {
				for ctxutil.Sleep(roundCtx, time.Duration(rr.Int64N(int64(2*interval)))) {
					if workerID == 0 || workerID == 1 && rr.IntN(4) == 0 {
						rw.write(ctx, register, rr, workerID)
					} else {
						rw.read(ctx, register, rr, workerID)
					}
					register.mu.Lock()
					if len(register.opHistory) >= maxRegisterOps || register.unknownWriteCount >= maxUnknownWrites {
						cancel()
					}
					register.mu.Unlock()
				}
			})
		}
		wg.Wait()
		cancel()
	}
}

func (r *register) path() string { return "/v1/jobs/" + strconv.FormatInt(r.jobID, 10) }

func (r *register) record(o registerOp) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.OutcomeUnknown {
		r.unknownWriteCount++
	}
	r.opHistory = append(r.opHistory, o)
}

func (rw *registerWorkload) write(ctx context.Context, x *register, r *mrand.Rand, workerID int) {
	kind, verb := opCancel, "/cancel"
	if r.IntN(2) == 0 {
		kind, verb = opRetry, "/retry"
	}
	call := elapsedNanos()
	response, open, node := rw.requestWithRetry(ctx, r, http.MethodPost, x.path()+verb, nil)
	end := elapsedNanos()
	rw.opCount.Add(1)
	switch {
	case response.succeeded(), response.conflicted():
		x.record(registerOp{Client: workerID, Kind: kind, CalledAt: call, ReturnedAt: end, Succeeded: response.succeeded(), NodeIndex: node})
		if response.succeeded() {
			x.mu.Lock()
			x.lastWriteLogIndex = max(x.lastWriteLogIndex, response.logIndex)
			x.mu.Unlock()
			rw.checkReadYourWrite(ctx, x, r, response)
		}
	case open:
		rw.unknownWriteCount.Add(1)
		x.record(registerOp{Client: workerID, Kind: kind, CalledAt: call, OutcomeUnknown: true, NodeIndex: node, Note: response.describe()})
	}
}

func (r response) describe() string {
	if r.err != nil {
		return r.err.Error()
	}
	return fmt.Sprintf("%d %s", r.status, r.errorCode)
}

// checkReadYourWrite checks, for one in four writes, that a read with min_index on a random node
// sees the write.
func (rw *registerWorkload) checkReadYourWrite(ctx context.Context, x *register, r *mrand.Rand, w response) {
	if w.logIndex == 0 || r.IntN(4) > 0 {
		return
	}
	node := r.IntN(len(rw.addrs))
	a := rw.requestOnce(ctx, node, http.MethodGet, x.path()+"?min_index="+strconv.FormatUint(w.logIndex, 10), "", nil)
	// The read must be at least as new as the write's response, in both log index and revision.
	// This holds even if the response showed a newer revision than the write itself created.
	if a.succeeded() && (a.logIndex < w.logIndex || a.decodedBody.Rev < w.decodedBody.Rev) {
		rw.violations.add(5, "register %d: wrote revision %d at index %d, but node %d with min_index=%d returned revision %d at index %d",
			x.jobID, w.decodedBody.Rev, w.logIndex, node+1, w.logIndex, a.decodedBody.Rev, a.logIndex)
	}
}

func (rw *registerWorkload) read(ctx context.Context, x *register, r *mrand.Rand, workerID int) {
	node := r.IntN(len(rw.addrs))
	rw.readFromNode(ctx, x, node, workerID)
}

// readFromNode performs a linearizable read on the given node.
func (rw *registerWorkload) readFromNode(ctx context.Context, x *register, node, workerID int) {
	call := elapsedNanos()
	r := rw.requestOnce(ctx, node, http.MethodGet, x.path()+"?consistency=linearizable", "", nil)
	end := elapsedNanos()
	rw.opCount.Add(1)
	if r.succeeded() {
		x.record(registerOp{Client: workerID, Kind: opRead, CalledAt: call, ReturnedAt: end, Succeeded: true, Rev: r.decodedBody.Rev, State: r.decodedBody.State, NodeIndex: node})
	} else if r.err == nil && r.status == http.StatusNotFound {
		x.record(registerOp{Client: workerID, Kind: opRead, CalledAt: call, ReturnedAt: end, Succeeded: true, State: "missing", NodeIndex: node})
	}
}
