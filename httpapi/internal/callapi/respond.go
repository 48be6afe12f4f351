package callapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// callAndRespond makes a call and writes the response. With rest.MediaBinary, the response is the
// handler's own result. With rest.MediaJSON, it lists the replies. Any other format streams each chunk
// and reply as it arrives, followed by an end event.
func (h *Handler) callAndRespond(x *rest.Exchange, c *activeCall, format string) error {
	ctx, cancel, stop, err := x.RegisterCall()
	if err != nil {
		return err
	}
	defer stop()
	ctx, stopInput := c.startStreamingInput(ctx, x)
	defer stopInput()

	switch format {
	case rest.MediaBinary:
		return h.callAndWriteRawReply(ctx, cancel, x, c)
	case rest.MediaJSON:
		return h.callAndCollectReplies(ctx, cancel, x, c)
	}

	x.Stream(ctx, format, func(s *rest.Stream) error {
		callEnd, err := h.callAndStreamParts(ctx, cancel, c, s)
		if err != nil {
			return err
		}
		return s.Send("end", &api.CallPart{End: &callEnd})
	})
	return nil
}

// callAndStreamParts makes a call, and sends its parts and keep-alives to stream.
func (h *Handler) callAndStreamParts(ctx context.Context, cancel context.CancelCauseFunc, c *activeCall,
	stream *rest.Stream,
) (api.CallEnd, error) {
	var mu sync.Mutex // guards stream
	var keepAlives sync.WaitGroup
	done := make(chan struct{})
	defer keepAlives.Wait()
	defer close(done)
	keepAlives.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-stream.KeepAliveDue:
			}
			mu.Lock()
			err := stream.SendKeepAlive("")
			mu.Unlock()
			if err != nil && ctx.Err() == nil {
				cancel(err)
			}
		}
	})

	return h.executeCall(ctx, cancel, c, func(p *api.CallPart) error {
		mu.Lock()
		defer mu.Unlock()
		return stream.Send(p.EventName(), p)
	})
}

// writeRawPart writes a handler's chunk or result, which is either JSON text or raw bytes. The first part
// determines the content type.
func writeRawPart(x *rest.Exchange, text job.JSON, raw []byte, isChunk bool) error {
	if hasStarted := x.Status != 0; !hasStarted {
		mediaType := rest.MediaJSON
		switch {
		case isChunk && len(text) > 0:
			mediaType = rest.MediaNDJSON
		case len(raw) > 0:
			mediaType = rest.MediaBinary
		}
		x.Header().Set("Content-Type", mediaType)
		x.IsLongRunning = isChunk
	}
	if len(text) > 0 {
		raw = append(slices.Clip([]byte(text)), '\n')
	}

	controller := http.NewResponseController(x.ResponseWriter)
	if isChunk || len(raw) > rest.SocketBufferBytes {
		_ = controller.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
		defer func() { _ = controller.SetWriteDeadline(time.Time{}) }()
	}

	if _, err := x.Write(raw); err != nil {
		return errors.Join(rest.ErrClientWriteFailed, err)
	}
	if isChunk {
		return controller.Flush()
	}
	return nil
}

// callAndWriteRawReply calls a single agent and uses the agent's result as the response body, with
// no wrapper object. If the agent sends data chunks before the result, each chunk is written as it
// arrives. Each JSON chunk is written on a separate line.
func (h *Handler) callAndWriteRawReply(ctx context.Context, cancel context.CancelCauseFunc, x *rest.Exchange, c *activeCall) error {
	var last *api.CallReply
	callEnd, err := h.executeCall(ctx, cancel, c, func(p *api.CallPart) error {
		if p.Reply != nil {
			last = p.Reply
			return nil
		}
		if len(p.Data)+len(p.DataBytes) == 0 {
			return nil
		}

		// Only a handler that streams needs this check, and its first chunk is the earliest sign of that.
		if err := x.CheckAbortable(); err != nil {
			return err
		}
		return writeRawPart(x, p.Data, p.DataBytes, true)
	})
	if callEnd.Reason == string(sentinelSeen) && last == nil {
		return nil // the sentinel has already been written as the last chunk
	}
	if err == nil {
		err = errorFromCallReply(last, callEnd)
	}

	hasStarted := x.Status != 0
	switch {
	case err != nil && hasStarted:
		panic(http.ErrAbortHandler) // the response has started, so aborting is the only way to signal an error
	case err != nil:
		return err
	case hasStarted && len(last.Result)+len(last.ResultBytes) == 0:
		return nil
	}
	return writeRawPart(x, last.Result, last.ResultBytes, false)
}

// callAndCollectReplies waits for the call to end and writes all replies as one api.CallResult.
func (h *Handler) callAndCollectReplies(ctx context.Context, cancel context.CancelCauseFunc, x *rest.Exchange, c *activeCall) error {
	res := api.CallResult{Replies: []api.CallReply{}}
	size := 0
	collect := withSentBytes(maxCollectedReplyBytes, func(p *api.CallPart) error {
		if p.Reply != nil {
			res.Replies = append(res.Replies, *p.Reply)
		}
		return nil
	})

	var err error
	res.CallEnd, err = h.executeCall(ctx, cancel, c, func(p *api.CallPart) error {
		if p.Reply != nil {
			size += rest.EstimateFailureJSONSize(p.Reply.Error) + len(p.Reply.Result) + len(p.Reply.ResultBytes)
		}
		size += len(p.DataBytes)

		if size > maxCollectedReplyBytes {
			return job.Errorf(job.TooLarge, "too_large", "the total size of the replies exceeds the limit of %d bytes",
				maxCollectedReplyBytes).
				WithHint("stream them with Accept: %s", rest.MediaNDJSON)
		}
		// If memory is short, report too_large instead of status 429. A 429 would make the
		// client retry the call, and the handlers would run a second time.
		if !x.Memory.Grow(memory.Unread, rest.EncodingCopies*int64(size)) {
			return job.Errorf(job.TooLarge, "too_large",
				"the handlers ran, but this node does not have enough memory to collect %d bytes of replies", size).
				WithHint("stream them with Accept: %s", rest.MediaNDJSON)
		}
		return collect(p)
	})
	if err != nil {
		return err
	}
	return x.WriteJSON(http.StatusOK, &res)
}
