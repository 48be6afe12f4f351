package operationapi

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// deadLetterRequest is a decoded redrive or purge request.
type deadLetterRequest struct {
	jobIDs     []job.ID
	filter     model.JobFilter
	hasIDs     bool
	hasFilter  bool
	dryRun     bool
	newPayload job.JSON
	newQueue   string
	// editAdmitter checks that the new payload or queue is acceptable for each selected job. It is
	// nil if the request makes no change that needs checking.
	editAdmitter *admission.EditAdmitter
}

// admitEdit checks that the request's new payload or queue is acceptable for j.
func (s *deadLetterRequest) admitEdit(j *model.Job) error {
	if s.editAdmitter == nil || j.RunStep != nil || j.UnvalidatedInput { // either there is no edit to check, or the redrive will skip this job
		return nil
	}
	if len(s.newPayload) > 0 {
		if err := j.CheckPayloadChange(); err != nil {
			return err
		}
	}
	return submission.AdmitEdit(s.editAdmitter, j)
}

// MaxDeadLetterIDsPerRequest is the maximum number of job IDs in a redrive or purge request.
const MaxDeadLetterIDsPerRequest = 10_000

// readDeadLetterRequest decodes a redrive or purge request. If allowEdits is set, the body may
// contain a new payload and queue.
func (h *Handler) readDeadLetterRequest(x *rest.Exchange, allowEdits bool) (*deadLetterRequest, error) {
	request := &deadLetterRequest{dryRun: x.Query.Boolean("dry_run", false)}
	if err := x.Query.Err(); err != nil {
		return nil, err
	}
	now := h.Machine.Now()
	payloadSize := 0
	fields := rest.Fields{
		rest.FuncField("ids", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			request.hasIDs = true
			d.ForEachElement(p, value, "ids", MaxDeadLetterIDsPerRequest, func(p rest.FieldPath, raw []byte) {
				request.jobIDs = append(request.jobIDs, job.ID(d.Integer(p, raw, 1, math.MaxInt64)))
			})
		}),
		rest.FuncField("filter", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			request.hasFilter, request.filter = true, jobapi.DecodeFilter(d, p, value, now)
		}),
	}
	if allowEdits {
		fields = append(fields, rest.FuncField("payload", func(d *rest.Decoder, _ rest.FieldPath, value []byte) {
			if payloadSize = len(value); payloadSize <= job.MaxPayloadBytes {
				request.newPayload = append(job.JSON(nil), value...)
			}
			check := model.Spec{Type: "x", Queue: "x", MaxAttempts: 1, Payload: request.newPayload}
			for _, e := range model.ValidateSpec(&check) {
				d.AddErrorf("invalid_value", rest.FieldAt(e.Pointer, ""), "%s", e.Detail)
			}
		}), rest.ValueField("queue", &request.newQueue, (*rest.Decoder).Name))
	}
	err := x.DecodeBody(append(fields, dryRunField(&request.dryRun)))
	request.filter.Namespace = x.Namespace
	switch {
	case err != nil:
		return nil, err
	case payloadSize > job.MaxPayloadBytes:
		return nil, rest.TooLarge("/payload", fmt.Sprintf("is %d bytes; the limit is %d", payloadSize, job.MaxPayloadBytes))
	case request.hasIDs == request.hasFilter:
		return nil, rest.InvalidField("invalid_value", "", `specify exactly one of ids and filter; use {"filter":{}} to select all dead letters`)
	case request.hasFilter && !restrictToDeadLetters(&request.filter):
		return nil, rest.InvalidField("invalid_value", "/filter/state", "must be failed or timed_out, which are the only dead-letter states")
	}
	return request, nil
}

func (h *Handler) redriveDeadLetters(x *rest.Exchange) error {
	request, err := h.readDeadLetterRequest(x, true)
	if err != nil {
		return err
	}
	if started, err := h.startOperationIfLarge(x, request, job.BulkRedrive); started || err != nil {
		return err
	}
	if c := (&job.JobChange{Payload: request.newPayload, Queue: request.newQueue}); model.MayChangeKeys(c) {
		request.editAdmitter = h.Admitter.NewEditAdmitter(c)
	}
	return h.updateDeadLetters(x, request, func(ids []job.ID) command.Command {
		return &command.Redrive{Jobs: ids, NewPayload: request.newPayload, NewQueue: request.newQueue}
	})
}

func (h *Handler) purgeDeadLetters(x *rest.Exchange) error {
	request, err := h.readDeadLetterRequest(x, false)
	if err != nil {
		return err
	}
	if started, err := h.startOperationIfLarge(x, request, job.BulkDelete); started || err != nil {
		return err
	}
	return h.updateDeadLetters(x, request, func(ids []job.ID) command.Command {
		return &command.Delete{Jobs: ids, OnlyDeadLetters: true}
	})
}

// Limits of a redrive or purge request.
const (
	// MaxDeadLettersPerCommand is the maximum number of jobs that one command changes.
	MaxDeadLettersPerCommand = 500
	// MaxIDsInResponse is the maximum number of job IDs listed in a response.
	MaxIDsInResponse = 100
)

// deadLetterUpdate tracks the progress of a redrive or purge, which is applied in chunks.
type deadLetterUpdate struct {
	request         *deadLetterRequest
	newCommand      func([]job.ID) command.Command
	dedupKey        *command.IdempotentRequest
	nextRequestPart uint32 // the command.Item.RequestPart of the next command; one request can propose several commands
	// lastProcessedJobID is the ID of the last job in the most recent chunk, or 0 before the first
	// chunk.
	lastProcessedJobID job.ID
	response           api.DeadLetterResult
}

// errConcurrentRetry means that a chunk was already applied by another copy of the same request.
// This happens when a client retries with the same request ID while the original request is still
// running.
var errConcurrentRetry = errors.New("another node is processing the same request")

// updateDeadLetters splits the selected dead letters into chunks. For each chunk, it builds a
// command with newCommand and proposes that command.
//
// If the request has a request ID, a retry resumes where the earlier request stopped. To make this
// possible, the result of each chunk is recorded under the request ID and a part number. A final,
// empty chunk records that the request is complete.
func (h *Handler) updateDeadLetters(x *rest.Exchange, request *deadLetterRequest, newCommand func([]job.ID) command.Command) error {
	q, err := x.RequestIDAndDigest()
	if err != nil {
		return err
	}
	// Catch up with the leader first, so that the jobs are selected from up-to-date data.
	timeoutCtx, cancel := context.WithTimeout(x.Context(), backend.ProposeTimeout)
	defer cancel()
	if _, err := h.Node.ReadIndex(timeoutCtx); err != nil {
		return err
	}
	for {
		u := &deadLetterUpdate{request: request, newCommand: newCommand, dedupKey: q}
		u.response = api.DeadLetterResult{DryRun: request.dryRun, IDs: []job.ID{}}
		done, err := h.loadRecordedChunkResults(u)
		if done {
			x.SetReplayedHeader()
		} else if err == nil {
			err = h.processRemainingChunks(x, u)
		}
		if errors.Is(err, errConcurrentRetry) {
			continue
		}
		if e, ok := errors.AsType[*job.Error](err); ok && e.Kind == job.Overloaded && u.response.Changed > 0 {
			return job.Errorf(e.Kind, e.Code, "the request stopped after only %s changed: %s", textutil.FormatCount(u.response.Changed, "job"), e.Message)
		}
		if err != nil {
			return err
		}
		return x.WriteJSON(http.StatusOK, &u.response)
	}
}

// loadRecordedChunkResults restores the progress of an earlier request that had the same request
// ID. It adds the result of each recorded chunk to u. It reports whether the earlier request ran to
// completion.
func (h *Handler) loadRecordedChunkResults(u *deadLetterUpdate) (done bool, err error) {
	for u.dedupKey != nil && !u.request.dryRun {
		res, found, err := h.Machine.RecordedRequestResult(u.dedupKey, u.nextRequestPart)
		if err == nil {
			err = res.Error()
		}
		if err != nil || !found {
			return false, err
		}
		if len(res.Jobs) == 0 {
			return true, nil
		}
		u.recordCompletedChunk(res.Jobs, res.AffectedCount)
	}
	return false, nil
}

// recordCompletedChunk adds a chunk's counts to the response and advances to the next chunk.
func (u *deadLetterUpdate) recordCompletedChunk(ids []job.ID, changed int) {
	u.response.Matched += int64(len(ids))
	u.response.IDs = append(u.response.IDs, ids[:min(len(ids), MaxIDsInResponse-len(u.response.IDs))]...)
	u.response.Changed += int64(changed)
	u.nextRequestPart++
	u.lastProcessedJobID = ids[len(ids)-1]
}

// processRemainingChunks applies the request to the selected jobs whose IDs are greater than
// u.lastProcessedJobID.
func (h *Handler) processRemainingChunks(x *rest.Exchange, u *deadLetterUpdate) error {
	record := func(ids []job.ID) (command.Result, error) {
		res, err := h.ProposeItem(x.Context(), x, command.Item{Request: u.dedupKey, RequestPart: u.nextRequestPart, Command: u.newCommand(ids)})
		if err == nil && res.Replayed {
			err = errConcurrentRetry
		}
		return res, err
	}
	change := func(ids []job.ID) error {
		for len(ids) > 0 {
			chunk := ids[:h.Machine.JobsFittingInCommand(ids, len(u.request.newPayload), rest.MaxPageBytes)]
			ids = ids[len(chunk):]
			changed := 0
			if !u.request.dryRun {
				res, err := record(chunk)
				if err != nil {
					return err
				}
				changed = res.AffectedCount
			}
			u.recordCompletedChunk(chunk, changed)
		}
		return nil
	}
	each := h.forEachChunkByFilter
	if u.request.hasIDs {
		each = h.forEachChunkByID
	}
	if u.request.editAdmitter != nil {
		// Make a first pass that only validates the edit against every selected job. If the edit is
		// invalid for any job, the request is then rejected before it has changed anything.
		if err := each(x.Context(), u.request, u.lastProcessedJobID, func([]job.ID) error { return nil }); err != nil {
			return err
		}
	}
	err := each(x.Context(), u.request, u.lastProcessedJobID, change)
	if err == nil && u.dedupKey != nil && !u.request.dryRun {
		_, err = record(nil)
	}
	return err
}

// forEachChunkByID passes the requested job IDs to the callback in chunks, in ascending order. It
// skips:
//   - IDs that are less than or equal to the after argument
//   - duplicate IDs
//   - jobs that are not dead letters, or are in another namespace
func (h *Handler) forEachChunkByID(ctx context.Context, r *deadLetterRequest, after job.ID, change func([]job.ID) error) error {
	slices.Sort(r.jobIDs)
	ids := slices.Compact(r.jobIDs)
	first, found := slices.BinarySearch(ids, after)
	if found {
		first++
	}
	for part := range slices.Chunk(ids[first:], MaxDeadLettersPerCommand) {
		var dead []job.ID
		size := 0
		for _, id := range part {
			j, err := h.Machine.Job(ctx, id)
			if errors.Is(err, job.ErrJobNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			if j.State.DeadLetter() && j.Namespace == r.filter.Namespace {
				if err := r.admitEdit(j); err != nil {
					return err
				}
				dead = append(dead, id)
				size += rest.EstimateJobJSONSize(j)
			}
			if size >= rest.MaxPageBytes {
				if err := change(dead); err != nil {
					return err
				}
				dead, size = nil, 0
			}
		}
		if err := change(dead); err != nil {
			return err
		}
	}
	return nil
}

// forEachChunkByFilter calls the callback with successive chunks of job IDs. The IDs are those of
// the jobs that match the filter, starting after the given ID. It may miss a job that becomes a
// dead letter during the iteration.
func (h *Handler) forEachChunkByFilter(ctx context.Context, r *deadLetterRequest, after job.ID, change func([]job.ID) error) error {
	if err := h.Machine.Flush(ctx); err != nil {
		return err
	}
	for {
		jobs, next, err := h.Machine.Query().ListJobsWithoutTimeout(ctx, r.filter, after, MaxDeadLettersPerCommand)
		if err != nil {
			return err
		}
		ids := make([]job.ID, len(jobs))
		for i, j := range jobs {
			if err := r.admitEdit(j); err != nil {
				return err
			}
			ids[i] = j.ID
		}
		if err := change(ids); err != nil {
			return err
		}
		if next == 0 {
			return nil
		}
		after = next
	}
}

// MaxInlineDeadLetters is the maximum number of dead letters that a request with a filter processes
// synchronously. If the filter matches more, the request starts a background operation instead.
const MaxInlineDeadLetters = 2000

// startOperationIfLarge starts a background operation if the filter matches more than
// MaxInlineDeadLetters jobs, or if counting the jobs times out. It returns true if it has written
// the response. If it returns false, the caller must process the request itself.
//
// If a client retries a request that started an operation, the response describes the existing
// operation.
func (h *Handler) startOperationIfLarge(x *rest.Exchange, request *deadLetterRequest, action job.BulkAction) (done bool, err error) {
	if !request.hasFilter || request.dryRun {
		return false, nil
	}
	q, err := x.RequestIDAndDigest()
	if err != nil {
		return false, err
	}
	if err := h.CatchUpOnce(x); err != nil {
		return false, err
	}
	if err := h.Machine.Flush(x.Context()); err != nil {
		return false, err
	}
	n, all, err := h.Machine.Query().CountJobsWithin(x.Context(), request.filter, countJobsTimeout)
	if err != nil {
		return false, err
	}
	if q != nil {
		// The client may be resending an earlier request. Handle the request as it was handled the
		// first time, even if the number of matching jobs has changed. If the first request started
		// a background operation, first.Job is the operation's ID. If it changed the jobs directly,
		// first.Job is 0.
		if first, found, err := h.Machine.RecordedRequestResult(q, 0); err == nil && found {
			if first.Job == 0 {
				return false, nil
			}
			n, all = max(n, MaxInlineDeadLetters+1), true
		}
	}
	if all && n <= MaxInlineDeadLetters {
		return false, nil
	}
	o, err := h.proposeOperation(x, &command.StartOperation{
		Action: action, Filter: request.filter.String(), JobChange: job.JobChange{Payload: request.newPayload, Queue: request.newQueue}, MatchedJobCount: n, TotalIsLowerBound: !all,
	})
	if err != nil {
		return false, err
	}
	x.Locate("/v1/operations/"+o.ID.String(), false)
	return true, x.WriteJSON(http.StatusAccepted, &api.DeadLetterResult{Matched: o.Total, IDs: []job.ID{}, Operation: new(operationView(o))})
}
