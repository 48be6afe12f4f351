package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// sender submits jobs over one connection.
type sender struct {
	run *benchmark
	// index is that of the connection, from 0.
	index       int
	targetIndex int // the target in use
	conn        conn
	template    *requestTemplate
	templateKey templateKey
	agentOffset int // offset of the agent's ID in a call template; 0 when calling all agents
	sent        uint64
}

// templateKey is what a form is rendered for.
type templateKey struct{ target, jobs int }

const (
	// retryDeadline is for how long one request is sent again.
	retryDeadline = 30 * time.Second
	// minThrottleDelay and maxThrottleDelay bound what a node may ask for with a 429.
	minThrottleDelay, maxThrottleDelay = 100 * time.Millisecond, 10 * time.Second
	// retryDelay is the pause after a failure that may pass.
	retryDelay = 200 * time.Millisecond
	// lateThreshold is how long after its time a request of an open loop counts as late.
	lateThreshold = 10 * time.Millisecond
)

// errRejected means that the cluster will never take such a request.
var errRejected = errors.New("the cluster refuses the jobs")

// send submits jobs that were due at a time, and sees to it that it is known what
// became of them, as far as that is possible. The error ends the measurement.
func (s *sender) send(ctx context.Context, t ticket) error {
	c := s.run.counters
	s.sent++
	began := time.Now()
	// unclear means that a try may have reached the cluster.
	unclear := false
	for {
		s.prepare(t)
		rep, err := s.conn.do(context.WithoutCancel(ctx), s.template.raw)
		now := s.run.now()
		var pause time.Duration
		switch {
		case err == nil && s.run.cfg.Mode == Calls && rep.status < http.StatusInternalServerError:
			if err := s.checkCallResponse(rep); err != nil {
				return err
			}
			return s.recordAck(t, rep, now)
		case err == nil && (rep.status == http.StatusCreated || rep.status == http.StatusOK):
			return s.recordAck(t, rep, now)
		case err == nil && rep.status == http.StatusTooManyRequests:
			c.throttled.Add(1)
			c.recordError("429 "+problemCode(rep.body), string(rep.body))
			pause = min(max(rep.retryAfter, minThrottleDelay), maxThrottleDelay)
			pause += rand.N(pause / 2) // not all at once
		case err == nil && rep.status < http.StatusInternalServerError:
			return fmt.Errorf("%w: %s answered %d: %s", errRejected, s.conn.target.baseURL, rep.status, truncate(string(rep.body), 500))
		case err == nil:
			unclear = unclear || rep.status != http.StatusServiceUnavailable
			c.recordError(fmt.Sprintf("%d %s", rep.status, problemCode(rep.body)), string(rep.body))
			pause = retryDelay
			s.nextTarget()
		default:
			if _, dialing := errors.AsType[*dialError](err); !dialing {
				unclear = true
			}
			c.recordError(networkErrorKind(err), err.Error())
			pause = retryDelay
			s.nextTarget()
		}
		if time.Since(began)+pause > retryDeadline || !ctxutil.Sleep(ctx, pause) {
			s.recordFailure(t, unclear)
			return nil
		}
	}
}

// prepare makes the request ready. The same id in every try makes it happen once.
func (s *sender) prepare(t ticket) {
	r := s.run
	shape := templateKey{s.targetIndex, t.jobs}
	if s.template == nil || s.templateKey != shape {
		to := r.targets[s.targetIndex]
		s.templateKey = shape
		c := templateConfig{
			host: to.url.Host, path: to.url.EscapedPath(), token: r.cfg.Token,
			idPrefix: fmt.Sprintf("%s-%d", r.queue, s.index), queue: r.queue, retention: r.cfg.Retention,
			jobs: t.jobs, payload: r.cfg.Payload, batch: r.cfg.Batch > 1,
		}
		if r.cfg.Mode == Calls {
			s.template, s.agentOffset = newCallTemplate(c, r.cfg.AllAgents)
		} else {
			s.template = newRequestTemplate(c)
		}
	}
	if s.conn.target.baseURL != r.targets[s.targetIndex].baseURL {
		s.conn.close()
		s.conn.target = r.targets[s.targetIndex]
	}
	if r.cfg.Mode == Calls {
		s.fillCall(t)
		return
	}
	s.template.fill(s.sent, t.due)
}

// nextTarget goes to the next node.
func (s *sender) nextTarget() { s.targetIndex = (s.targetIndex + 1) % len(s.run.targets) }

// recordAck counts an answer that the jobs are recorded.
func (s *sender) recordAck(t ticket, rep response, now time.Duration) error {
	accepted := t.jobs
	if s.run.cfg.Batch > 1 {
		var answer struct{ Accepted, Refused int }
		if err := json.Unmarshal(rep.body, &answer); err != nil || answer.Accepted+answer.Refused != t.jobs {
			return fmt.Errorf("%s answered for %d of %d jobs: %s", s.conn.target.baseURL, answer.Accepted+answer.Refused, t.jobs, truncate(string(rep.body), 200))
		}
		accepted = answer.Accepted
	}
	r, c := s.run, s.run.counters
	c.acked.Add(int64(accepted))
	if refused := t.jobs - accepted; refused > 0 {
		c.rejected.Add(int64(refused))
		c.recordError("refused in a batch", string(rep.body))
		r.inflight.release(refused)
	}
	if r.interval.contains(now) {
		c.measuredAcked.Add(int64(accepted))
		c.measuredRequests.Add(1)
	}
	if r.interval.contains(t.due) {
		r.requestLatency.add(s.index, now-t.due)
	}
	return nil
}

// recordFailure counts jobs of which it is not known, or known that they are not recorded.
func (s *sender) recordFailure(t ticket, unclear bool) {
	n := int64(t.jobs)
	if unclear {
		s.run.counters.unknown.Add(n)
	} else {
		s.run.counters.rejected.Add(n)
	}
	s.run.inflight.release(t.jobs)
}

// problemCode is the word for programs in an answer that is not a success.
func problemCode(body []byte) string {
	var p struct{ Code string }
	_ = json.Unmarshal(body, &p) // what answered may be something else
	return p.Code
}

// networkErrorKind names a failure below HTTP.
func networkErrorKind(err error) string {
	if _, ok := errors.AsType[*dialError](err); ok {
		return "no connection"
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "no answer in time"
	}
	return "connection lost"
}
