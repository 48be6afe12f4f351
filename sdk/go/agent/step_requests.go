package agent

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// stepRequests matches acknowledgments to the requests in flight. All requests of an attempt share one
// sequence, so a late response is never mistaken for that of a later request.
type stepRequests struct {
	lastSeq  uint64
	inFlight map[uint64]stepRequest
}

type stepRequest struct {
	read     *wire.StepRead
	response chan *wire.StepAck
}

func (r *stepRequests) add(m *wire.Step) (seq uint64, response <-chan *wire.StepAck) {
	if r.inFlight == nil {
		r.inFlight = make(map[uint64]stepRequest)
	}
	request := stepRequest{m.Read, make(chan *wire.StepAck, 1)}
	r.lastSeq++
	r.inFlight[r.lastSeq] = request
	return r.lastSeq, request.response
}

// complete ends a request, unless it has already ended or asked for another page.
func (r *stepRequests) complete(seq uint64, ack *wire.StepAck) {
	request, ok := r.inFlight[seq]
	isWrongPage := request.read != nil && ack.Page != nil && ack.Page.Offset != request.read.Offset
	if ok && !isWrongPage {
		request.response <- ack
		r.remove(seq)
	}
}

func (r *stepRequests) remove(seq uint64) { delete(r.inFlight, seq) }

// request sends step, and resends it until it is acknowledged. It returns nil if ctx ends first, or if the
// optional function isStale returns true before a resend.
func (s *stepState) request(ctx context.Context, step wire.Step, isStale func() bool) *wire.StepAck {
	s.mu.Lock()
	seq, response := s.requests.add(&step)
	if c := s.calls[step.Name]; c != nil {
		c.lastSeq = seq
	}
	s.mu.Unlock()

	step.Job = s.at.id()
	step.Fence = s.at.fence()
	step.Seq = seq
	step.OutputBytes = s.at.outputStream.size()

	for resend := true; resend; {
		s.at.queueUnlessAbandoned(wire.Message{Step: &step})
		select {
		case ack := <-response:
			return ack
		case <-ctx.Done():
			resend = false
		case <-time.After(ackResendInterval):
			resend = isStale == nil || !isStale()
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests.remove(seq)
	return nil
}

// handleAck applies everything that an acknowledgment reports, even if no request is waiting for it.
func (s *stepState) handleAck(ack *wire.StepAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.requests.complete(ack.Seq, ack)
	if ack.CancelRequested && !s.cancelRequested {
		s.cancelRequested = true
		s.noteProgress()
	}

	switch {
	case s.requests.lastSeq == 0 && (ack.RejectionReason != "" || ack.Replay):
		// The handler may not have started. Its own request will get the same response.
	case ack.RejectionReason != "" && ack.Name == "":
		s.endLocked(mistakeAt("", "the cluster rejected a request: %s", ack.RejectionReason))
	case ack.RejectionReason != "":
		s.endLocked(mistakeAt(ack.Name, "step %q was not recorded: %s", ack.Name, ack.RejectionReason))
	case ack.Replay:
		s.endLocked(ErrSuspended)
	case ack.Outcome != nil:
		s.record(ack.Outcome)
	case ack.Page != nil && ack.Name == "":
		for i := range ack.Page.Outcomes {
			s.record(&ack.Page.Outcomes[i])
		}
	}
}

// readOutcomes appends the outcomes of a map's children until there are at least count. If name is
// empty, it reads the job's finished steps instead.
func (s *stepState) readOutcomes(name string, outcomes []wire.CompletedStep, count int) ([]wire.CompletedStep, error) {
	for len(outcomes) < count {
		ack := s.request(s.at.ctx, wire.Step{Name: name, Read: &wire.StepRead{Offset: len(outcomes)}}, nil)
		if ack == nil || ack.Page == nil || len(ack.Page.Outcomes) == 0 {
			// Usually, the attempt is already ending for a reason that takes precedence.
			s.endAttempt(errors.New("agent: the cluster did not return the recorded outcomes"))
			return nil, s.awaitEnd()
		}
		outcomes = append(outcomes, ack.Page.Outcomes...)
	}
	return outcomes, nil
}
