package callapi

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// callAndWriteRawReply answers with what the one agent returns, as it is. Parts of an answer are written
// as they come: JSON a line each.
func (h *Handler) callAndWriteRawReply(response *rest.Response, r *http.Request, c *activeCall) error {
	ctx, end, stop, err := response.RegisterCall(r, c.initialMemoryBytes())
	if err != nil {
		return err
	}
	defer stop()
	ctx, stopInput := c.startStreamingInput(ctx, response, r, response.StreamMemoryPool())
	defer stopInput()
	var last *api.CallAnswer
	rc := http.NewResponseController(response.ResponseWriter)
	limited := false // there is a write deadline, which stays on the connection
	defer func() {
		if limited {
			_ = rc.SetWriteDeadline(time.Time{})
		}
	}()
	write := func(text job.JSON, raw []byte, more bool) error {
		if response.Status == 0 {
			switch header := response.Header(); {
			case more && len(text) > 0:
				header.Set("Content-Type", rest.MediaNDJSON)
			case len(raw) > 0:
				header.Set("Content-Type", rest.MediaBinary)
			default:
				header.Set("Content-Type", rest.MediaJSON)
			}
			response.IsLongRunning = more
		}
		if len(text) > 0 {
			raw = append(slices.Clip([]byte(text)), '\n')
		}
		if more || len(raw) > rest.SocketBufferBytes {
			_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
			limited = true
		}
		if _, err := response.Write(raw); err != nil {
			return errors.Join(rest.ErrClientWriteFailed, err)
		}
		if more {
			return rc.Flush()
		}
		return nil
	}
	callEnd, err := h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if p.Answer != nil {
			last = p.Answer
			return nil
		}
		if len(p.Data)+len(p.DataBytes) == 0 {
			return nil
		}
		return write(p.Data, p.DataBytes, true)
	})
	if callEnd.Reason == "sentinel" && last == nil {
		return nil // it was the last part that was written
	}
	if err == nil {
		err = errorFromCallReply(last, callEnd)
	}
	switch {
	case err != nil && response.Status != 0:
		panic(http.ErrAbortHandler) // a part is out; that it is not all the client sees by this
	case err != nil:
		return err
	case response.Status != 0 && len(last.Result)+len(last.ResultBytes) == 0:
		return nil
	}
	return write(last.Result, last.ResultBytes, false)
}

// callAndCollectReplies answers with all that agents return.
func (h *Handler) callAndCollectReplies(response *rest.Response, r *http.Request, c *activeCall) error {
	ctx, end, stop, err := response.RegisterCall(r, c.initialMemoryBytes())
	if err != nil {
		return err
	}
	defer stop()
	ctx, stopInput := c.startStreamingInput(ctx, response, r, response.StreamMemoryPool())
	defer stopInput()
	res, size := api.CallResult{Answers: []api.CallAnswer{}}, 0
	var held int64 // of Streams, in addition to BaseCallMemoryBytes
	defer func() { response.StreamMemoryPool().Release(held) }()
	if res.CallEnd, err = h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if p.Answer == nil {
			return nil
		}
		size += rest.EstimateFailureJSONSize(p.Answer.Error)
		if size += len(p.Answer.Result) + len(p.Answer.ResultBytes); size > maxCollectedReplyBytes {
			return job.Errorf(job.TooLarge, "too_large", "the answers are more than %d bytes together", maxCollectedReplyBytes).WithHint("take them as they come, with Accept: %s", rest.MediaNDJSON)
		}
		if more := int64(size) - BaseCallMemoryBytes - held; more > 0 {
			// Not a 429, which clients retry: the handlers have already run.
			if !response.StreamMemoryPool().AcquireOrReject(more) {
				return job.Errorf(job.TooLarge, "too_large", "the handlers ran, but this node has no memory to collect %d bytes of replies", size).WithHint("stream them with Accept: %s", rest.MediaNDJSON)
			}
			held += more
		}
		res.Answers = append(res.Answers, *p.Answer)
		return nil
	}); err != nil {
		return err
	}
	if err := response.ReserveEncodingMemory(r, size); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &res)
}

// callAndStreamReplies answers with everything as it comes.
func (h *Handler) callAndStreamReplies(response *rest.Response, r *http.Request, c *activeCall, format string) error {
	// Starting the stream releases the memory for the body, but the call keeps its payload.
	ctx, end, stop, err := response.RegisterCall(r, c.initialMemoryBytes()+int64(len(c.callMessage.Payload)+len(c.callMessage.PayloadBytes)))
	if err != nil {
		return err
	}
	defer stop()
	ctx, stopInput := c.startStreamingInput(ctx, response, r, response.StreamMemoryPool())
	defer stopInput()
	s := rest.NewStream(response, r, format)
	if s == nil {
		return nil
	}
	callEnd, err := h.executeCall(ctx, end, c, func(p *api.CallPart) error {
		if err := s.WriteEvent("", p.EventName(), p); err != nil {
			return err
		}
		return s.Flush()
	})
	if err != nil {
		s.EndWithError(ctx, err)
		return nil
	}
	if err := s.WriteEvent("", "end", &api.CallPart{End: &callEnd}); err != nil {
		return nil //nolint:nilerr // the client has gone
	}
	_ = s.Flush()
	return nil
}
