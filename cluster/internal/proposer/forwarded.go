package proposer

import (
	"context"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/command"
)

// MethodPropose is the RPC method that forwards calls to the leader.
const MethodPropose = "cluster.propose"

// ClearPrepared removes the agent assignments and workflow transitions that Config.PrepareEntry added
// to items, so that the items can be proposed again.
func ClearPrepared(items []command.Item) {
	for i := range items {
		if c, ok := items[i].Command.(command.Preparable); ok {
			c.ClearPrepared()
		}
	}
}

// AdmitFunc applies admission control to one call, and returns the items that may be proposed. If it
// rejects only some, merge takes the results of the others and inserts the rejections.
type AdmitFunc func([]command.Item) (accepted []command.Item, merge func([]command.Result) []command.Result, err error)

// ServeForwarded proposes the calls in a Forwarder's request together, and returns the response.
func (p *Proposer) ServeForwarded(ctx context.Context, request []byte, admit AdmitFunc, appliedIndex func() uint64) ([]byte, error) {
	type forwardedCall struct {
		accepted []command.Item
		merge    func([]command.Result) []command.Result
		err      error
	}

	var calls []forwardedCall
	var allAccepted []command.Item
	for len(request) > 0 {
		encoded, rest, err := msgp.ReadBytesZC(request)
		if err != nil {
			return nil, errMalformedForward
		}

		var c forwardedCall
		c.accepted, c.err = decodeCall(encoded, p.cfg.Version)
		if c.err == nil {
			c.accepted, c.merge, c.err = admit(c.accepted)
		}

		calls = append(calls, c)
		allAccepted = append(allAccepted, c.accepted...)
		request = rest
	}

	results, err := p.Propose(ctx, allAccepted)
	if err != nil {
		return nil, err
	}

	response := msgp.AppendUint64(nil, appliedIndex())
	for _, c := range calls {
		callResults := results[:len(c.accepted)]
		results = results[len(callResults):]
		if c.merge != nil {
			callResults = c.merge(callResults)
		}
		response, err = appendOutcome(response, callResults, c.err)
		if err != nil {
			return nil, err
		}
	}
	return response, nil
}
