package client

import (
	"cmp"
	"context"
	"iter"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Stream makes a call like [Client.Call] and returns an iterator over the parts of the handler's
// streamed output. Each part is decoded from JSON into a P. If P is []byte, the parts are not
// decoded.
//
// If the handler fails or times out, the iterator yields a [*CallError] and stops.
func Stream[P any](ctx context.Context, c *Client, typ string, args any, opts CallOptions) iter.Seq2[P, error] {
	return func(yield func(P, error) bool) {
		for p, err := range c.Call(ctx, typ, args, opts) {
			var part P
			switch {
			case err != nil:
			case p.Reply != nil && p.Reply.Outcome != job.Completed.String():
				err = &CallError{Reply: p.Reply}
			case p.End != nil && p.End.TimedOut():
				err = &CallError{End: p.End}
			case len(p.Data)+len(p.DataBytes) > 0:
				err = decodeCallReply(&api.CallReply{Agent: p.Agent, Result: p.Data, ResultBytes: p.DataBytes}, &part)
			default:
				continue
			}
			if !yield(part, err) || err != nil {
				return
			}
		}
	}
}

// BroadcastResult is the outcome of Broadcast. Results and Failures are keyed by agent ID. The
// embedded CallEnd has the status of every matching agent.
type BroadcastResult[R any] struct {
	Results map[string]R
	// Failures holds a [*CallError] for each agent that failed, timed out or was unreachable, and a
	// decoding error for each agent whose result could not be decoded.
	Failures map[string]error
	api.CallEnd
}

// Broadcast calls every matching agent and decodes each result into an R. Set opts.Target to call
// only some of the agents.
//
// Failures of individual agents are reported in the result's Failures map. An error means that the
// call as a whole failed. Even then, the result holds the replies that arrived before the error.
func Broadcast[R any](ctx context.Context, c *Client, typ string, args any, opts CallOptions) (BroadcastResult[R], error) {
	opts.Target = cmp.Or(opts.Target, "all")
	all := BroadcastResult[R]{Results: map[string]R{}, Failures: map[string]error{}}
	for p, err := range withSentBytes(c.Call(ctx, typ, args, opts)) {
		switch {
		case err != nil:
			return all, err
		case p.End != nil:
			all.CallEnd = *p.End
			if all.TimedOut() {
				for _, id := range all.UnresponsiveAgents {
					all.Failures[id] = &CallError{End: p.End}
				}
			}
		case p.Reply == nil:
		case p.Reply.Outcome != job.Completed.String():
			all.Failures[p.Agent] = &CallError{Reply: p.Reply}
		default:
			var r R
			if err := decodeCallReply(p.Reply, &r); err != nil {
				all.Failures[p.Agent] = err
			} else {
				all.Results[p.Agent] = r
			}
		}
	}
	return all, nil
}

// withSentBytes uses the raw bytes that a handler sent as its result, if it returned nothing.
func withSentBytes(parts iter.Seq2[api.CallPart, error]) iter.Seq2[api.CallPart, error] {
	return func(yield func(api.CallPart, error) bool) {
		sent := map[string][]byte{}
		for p, err := range parts {
			sent[p.Agent] = append(sent[p.Agent], p.DataBytes...)
			if r := p.Reply; r != nil && len(r.Result)+len(r.ResultBytes) == 0 {
				r.ResultBytes = sent[p.Agent]
			}
			if !yield(p, err) {
				return
			}
		}
	}
}
