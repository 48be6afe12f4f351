package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// maxInlineDeadLetters is how many dead letters a request changes by a filter while it waits.
const maxInlineDeadLetters = 2000

// startBulkIfLarge begins an operation when the filter selects many dead letters, or has been
// begun by this request before, and reports whether that was the answer.
func (a *API) startBulkIfLarge(w *response, r *http.Request, s *deadLetterSelection, action job.BulkAction) (done bool, err error) {
	if !s.hasFilter || s.dryRun {
		return false, nil
	}
	q, err := w.dedupRequest(r)
	if err != nil {
		return false, err
	}
	if err := a.catchUp(r.Context()); err != nil {
		return false, err
	}
	if err := a.machine.Flush(r.Context()); err != nil {
		return false, err
	}
	n, all, err := a.machine.CountJobsWithin(r.Context(), s.filter, maxCountTime)
	if err != nil {
		return false, err
	}
	if q != nil {
		// What a request has begun it goes on with, whatever there is by now.
		if first, found, err := a.machine.RecordedResult(q, 0); err == nil && found {
			if first.Job == 0 {
				return false, nil
			}
			n, all = max(n, maxInlineDeadLetters+1), true
		}
	}
	if all && n <= maxInlineDeadLetters {
		return false, nil
	}
	o, err := a.proposeOperation(w, r, &command.StartOperation{
		Action: action, Filter: s.filter.String(), Set: job.Change{Payload: s.payload, Queue: s.queue}, Total: n, AtLeast: !all,
	})
	if err != nil {
		return false, err
	}
	w.Header().Set("Location", w.namespacedURL("/v1/operations/"+o.ID.String()))
	return true, a.writeJSON(w, http.StatusAccepted, &api.DeadLetterResult{Matched: o.Total, IDs: []job.ID{}, Operation: new(operationView(o))})
}
