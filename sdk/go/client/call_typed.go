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
		for part, err := range c.Call(ctx, typ, args, opts) {
			var value P
			switch {
			case err != nil: // yielded below
			case part.Reply != nil && part.Reply.Outcome != job.Completed.String():
				err = &CallError{Reply: part.Reply}
			case part.End != nil && part.End.TimedOut():
				err = &CallError{End: part.End}
			case len(part.Data)+len(part.DataBytes) > 0:
				err = decodeCallReply(&api.CallReply{
					Agent:       part.Agent,
					Result:      part.Data,
					ResultBytes: part.DataBytes,
				}, &value)
			default:
				continue
			}

			if !yield(value, err) || err != nil {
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
	result := BroadcastResult[R]{Results: map[string]R{}, Failures: map[string]error{}}

	for part, err := range withSentBytes(c.Call(ctx, typ, args, opts)) {
		switch {
		case err != nil:
			return result, err
		case part.End != nil:
			result.CallEnd = *part.End
			if result.TimedOut() {
				for _, id := range result.UnresponsiveAgents {
					result.Failures[id] = &CallError{End: part.End}
				}
			}
		case part.Reply == nil: // streamed output
		case part.Reply.Outcome != job.Completed.String():
			result.Failures[part.Agent] = &CallError{Reply: part.Reply}
		default:
			var value R
			if err := decodeCallReply(part.Reply, &value); err != nil {
				result.Failures[part.Agent] = err
			} else {
				result.Results[part.Agent] = value
			}
		}
	}
	return result, nil
}

// withSentBytes uses the raw bytes that a handler sent as its result, if it returned nothing.
func withSentBytes(parts iter.Seq2[api.CallPart, error]) iter.Seq2[api.CallPart, error] {
	return func(yield func(api.CallPart, error) bool) {
		sent := map[string][]byte{}
		for part, err := range parts {
			sent[part.Agent] = append(sent[part.Agent], part.DataBytes...)
			if reply := part.Reply; reply != nil && len(reply.Result)+len(reply.ResultBytes) == 0 {
				reply.ResultBytes = sent[part.Agent]
			}
			if !yield(part, err) {
				return
			}
		}
	}
}
