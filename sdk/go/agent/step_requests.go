package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// stepAcks receives the acknowledgments of one step or wait.
type stepAcks struct {
	latest chan *wire.StepAck
	// sent is the latest message, and ackedSeq is the highest acknowledged sequence number. The cluster
	// handles messages in order, so an acknowledgment also covers the messages that were lost.
	sent     wire.Step
	ackedSeq uint64
	// handled is the value of stepState.childFailures when the step began.
	handled []string
}

func newStepAcks(handled []string) *stepAcks {
	return &stepAcks{latest: make(chan *wire.StepAck, 1), handled: slices.Clone(handled)}
}

// accepts reports whether ack is a usable response to the latest message.
func (a *stepAcks) accepts(ack *wire.StepAck) bool {
	switch {
	case ack.RejectionReason != "":
		return true
	case a.sent.Read != nil:
		return ack.Page != nil && ack.Page.Offset == a.sent.Read.Offset
	case a.sent.Children != nil:
		return ack.Outcome != nil || ack.Seq == 0 || ack.Seq == a.sent.Seq
	}
	return ack.Outcome == nil
}

// sendStep sends m to the cluster, and resends it until it is acknowledged.
func (at *attempt) sendStep(ctx context.Context, m wire.Step) (*wire.StepAck, error) {
	m.Job, m.Fence = at.id(), at.fence()
	resend := time.NewTicker(ackResendInterval)
	defer resend.Stop()
	acks := at.steps.expectAck(&m)
	for {
		at.queueUnlessAbandoned(wire.Message{Step: new(m)})
		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return nil, at.steps.failJob("step %q was not recorded: %s", m.Name, ack.RejectionReason)
			}
			return ack, nil
		case <-ctx.Done():
			return nil, at.contextError(ctx)
		case <-at.ctx.Done():
			return nil, at.contextError(ctx)
		case <-resend.C:
			if m.Children == nil { // a page keeps its number, so that a slow response still counts
				at.steps.expectAck(&m)
			}
		}
	}
}

// readOutcomes appends the outcomes of a map's children until there are at least count. If name is
// empty, it reads the job's finished steps instead.
func (at *attempt) readOutcomes(name string, outcomes []wire.CompletedStep, count int) ([]wire.CompletedStep, error) {
	for len(outcomes) < count {
		ack, err := at.sendStep(at.ctx, wire.Step{Name: name, Read: &wire.StepRead{Offset: len(outcomes)}})
		if err != nil {
			return nil, err
		}
		if len(ack.Page.Outcomes) == 0 {
			return nil, at.steps.endAttempt(fmt.Errorf("agent: a restore has removed some of the job's steps: %w", Snooze(time.Second)))
		}
		outcomes = append(outcomes, ack.Page.Outcomes...)
	}
	return outcomes, nil
}

// readHistory reads the finished steps that did not fit in the dispatch.
func (at *attempt) readHistory() (err error) {
	s := &at.steps
	if s.unreadSteps <= 0 {
		return nil
	}
	s.mu.Lock()
	s.acks = map[string]*stepAcks{"": newStepAcks(nil)}
	s.mu.Unlock()
	defer s.finish("")
	s.completedEarlier, err = at.readOutcomes("", s.completedEarlier, len(s.completedEarlier)+s.unreadSteps)
	return err
}

// expectAck sets Seq and Handled in the next message of a step in progress. It returns the channel that
// receives the acknowledgments.
func (s *stepState) expectAck(m *wire.Step) <-chan *wire.StepAck {
	s.mu.Lock()
	defer s.mu.Unlock()
	acks := s.acks[m.Name]
	m.Seq, m.Handled = acks.sent.Seq+1, acks.handled
	acks.sent = *m
	if len(acks.latest) > 0 {
		if unread := <-acks.latest; acks.accepts(unread) {
			acks.latest <- unread
		}
	}
	return acks.latest
}

// ackChannel returns the channel that receives the acknowledgments of a step in progress.
func (s *stepState) ackChannel(name string) <-chan *wire.StepAck {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acks[name].latest
}

// outstandingAcks is like ackChannel, but returns nil if the latest message was acknowledged and the
// acknowledgments have been read.
func (s *stepState) outstandingAcks(name string) <-chan *wire.StepAck {
	s.mu.Lock()
	defer s.mu.Unlock()
	if acks := s.acks[name]; acks.ackedSeq < acks.sent.Seq || len(acks.latest) > 0 {
		return acks.latest
	}
	return nil
}

// handleAck delivers an acknowledgement to its step or wait, if that is still in progress.
func (s *stepState) handleAck(ack *wire.StepAck) {
	s.mu.Lock()
	defer s.mu.Unlock()
	acks := s.acks[ack.Name]
	if acks == nil || !acks.accepts(ack) {
		return
	}
	acks.ackedSeq = max(acks.ackedSeq, ack.Seq)
	if !ack.Pending {
		s.childFailures = slices.DeleteFunc(s.childFailures, func(name string) bool { return slices.Contains(acks.handled, name) })
		acks.handled = nil
	}
	select {
	case unread := <-acks.latest:
		if !unread.Pending { // never replace an outcome
			ack = unread
		}
	default:
	}
	acks.latest <- ack
}
