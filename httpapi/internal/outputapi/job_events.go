package outputapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// getJobEvents responds with the events of a job. If the "follow" parameter is set, it streams new
// events until the job finishes.
func (h *Handler) getJobEvents(x *rest.Exchange) error {
	format, follow, err := x.NegotiateFollow(rest.MediaSSE, rest.MediaNDJSON)
	if err != nil {
		return err
	}

	var lastID job.EventID
	if text := x.Request.Header.Get("Last-Event-ID"); text != "" {
		lastID, err = job.ParseEventID(text)
		if err != nil {
			return rest.InvalidHeader("Last-Event-ID", err.Error())
		}
	}

	if _, err := h.FindJob(x, x.ID); err != nil {
		return err
	}
	if lastID != (job.EventID{}) {
		if err := h.Machine.Feed().CheckCursorAfterRestore(lastID); err != nil {
			return err
		}
	}

	events, err := h.Machine.JobEvents(x.Context(), x.ID)
	if err != nil {
		return err
	}
	if format == rest.MediaJSON {
		return x.WriteJSON(http.StatusOK, &api.JobEvents{Events: append([]job.Event{}, model.ToPublicEvents(events)...)})
	}

	serve := h.Follow
	if follow {
		serve = h.FollowJob
	}
	return serve(x, format, func(ctx context.Context, stream *rest.Stream) error {
		return h.streamJobEvents(ctx, stream, x.ID, lastID, follow)
	})
}

func (h *Handler) streamJobEvents(ctx context.Context, stream *rest.Stream, id job.ID, lastID job.EventID, follow bool) error {
	watch := h.NewWatcher(id)
	defer watch.Close()

	for {
		// Read the job first and its events second. That way, if the job has finished, the events
		// that are read include its final event. If the events were read first, the job could
		// finish between the two reads, and the stream would end without the last events.
		j, err := h.Machine.Job(ctx, id)
		if errors.Is(err, job.ErrJobNotFound) {
			return nil // the job was deleted
		}
		if err != nil {
			return err
		}
		events, err := h.Machine.JobEvents(ctx, id)
		if err != nil && !errors.Is(err, job.ErrJobNotFound) {
			return err
		}

		for i := range events {
			event := &events[i]
			if !lastID.Less(event.ID) {
				continue
			}
			lastID = event.ID
			if err := stream.WriteEvent(event.ID.String(), event.Type.String(), event); err != nil {
				return err
			}
		}

		if j.State.Terminal() || !follow {
			return stream.WriteSSE("end", jobEndEvent{id, j.State})
		}
		if more, err := stream.Wait(ctx, watch.WakeCh, lastID.String()); !more || err != nil {
			return err
		}
	}
}
