package bootstrap

import (
	"context"
	"testing"

	"github.com/orrery-io/orrery/cluster/gossip"
)

func failingCall(context.Context, string, string, []byte) ([]byte, error) { return nil, errMessageLost }

func TestDurableStateTransitions(t *testing.T) {
	list := []InitialVoter{{"n-a", "a:1"}, {"n-b", "b:1"}}
	p := Proposal{ProposerID: "n-b", SequenceNumber: 2, ClusterID: "c", InitialVoters: list}
	bound, err := durableState{}.promise(p)
	if err != nil {
		t.Fatal(err)
	}
	earlier, later, other := p, p, p
	earlier.SequenceNumber, later.SequenceNumber, other.ProposerID = 1, 3, "n-c"
	mine, err := durableState{}.createProposal("n-a", "mine", list)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name string
		do   func() error
		ok   bool
	}{
		{"same promise can be repeated", func() error { _, err := bound.promise(p); return err }, true},
		{"later proposal from the same node is accepted", func() error { _, err := bound.promise(later); return err }, true},
		{"earlier proposal is rejected", func() error { _, err := bound.promise(earlier); return err }, false},
		{"proposal from another node is rejected", func() error { _, err := bound.promise(other); return err }, false},
		{"node with a promise cannot propose", func() error { _, err := bound.createProposal("n-a", "x", list); return err }, false},
		{"node with a promise cannot join another cluster", func() error { _, err := bound.recordJoin("x"); return err }, false},
		{"node with a promise can join the promised cluster", func() error { _, err := bound.recordJoin("c"); return err }, true},
		{"proposer cannot promise", func() error { _, err := mine.promise(p); return err }, false},
		{"aborted proposal cannot be committed", func() error {
			s, err := mine.abortOwnProposal("n-a")
			if err != nil {
				return err
			}
			_, err = s.commitOwnProposal("n-a", 1)
			return err
		}, false},
		{"committed proposal cannot be aborted", func() error {
			s, err := mine.commitOwnProposal("n-a", 1)
			if err != nil {
				t.Error(err)
			}
			_, err = s.abortOwnProposal("n-a")
			return err
		}, false},
		{"proposal of another node cannot be committed", func() error { _, err := bound.commitOwnProposal("n-a", 2); return err }, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if err := tt.do(); (err == nil) != tt.ok {
				t.Error(err)
			}
		})
	}
	if s := bound.releasePromise(later); s.PromisedProposal == nil {
		t.Error("releasing a different proposal dropped the promise")
	}
	if s := bound.releasePromise(p); s.PromisedProposal != nil {
		t.Error("the promise remains after it was released")
	}
	gone, _ := mine.abortOwnProposal("n-a")
	again, err := gone.createProposal("n-a", "again", list)
	if err != nil || again.PromisedProposal.SequenceNumber != 2 || again.proposalStatus("n-a", 1) != statusAborted || again.proposalStatus("n-a", 2) != statusPending {
		t.Errorf("second proposal = %+v, %v; want number 2 pending and number 1 aborted", again, err)
	}
}

func FuzzHandlers(f *testing.F) {
	f.Add(methodPromise, []byte(`{"proposer":"n-b","number":1,"cluster":"c","servers":[{"id":"n-a","address":"a:1"},{"id":"n-b","address":"b:1"}]}`))
	f.Add(methodPromise, []byte(`{"proposer":"n-b","number":1,"cluster":"c","servers":[{"id":"n-b"},{"id":"n-b"}]}`))
	f.Add(methodCheckReady, []byte(`{"expect":2,"servers":null}`))
	f.Add(methodProposalStatus, []byte(`[]`))
	f.Fuzz(func(t *testing.T, method string, body []byte) {
		s := &fakeStore{drawTornWrite: func() (bool, bool) { return false, false }}
		fo, err := newBootstrapper(Config{NodeID: "n-a", Address: "a:1", ExpectedNodes: 2, Peers: func() []gossip.Peer { return nil }, Call: failingCall}, s)
		if err != nil {
			t.Fatal(err)
		}
		fo.runningUndecided = true
		h := fo.Handlers()[method]
		if h == nil {
			return
		}
		_, _ = h(t.Context(), "n-b", body)
		if p := s.state.PromisedProposal; p != nil && (p.validate("n-b", "n-a", 2) != nil) {
			t.Errorf("stored a promise for invalid proposal %+v", p)
		}
	})
}
