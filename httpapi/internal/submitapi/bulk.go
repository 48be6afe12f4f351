package submitapi

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// bulkSubmission holds the state of a bulk request while it is decoded and proposed.
type bulkSubmission struct {
	response api.BatchResult
	// admittedSubmits holds a command for each item that passed validation. The result of
	// admittedSubmits[i] belongs in response.Items[responseIndexBySubmit[i]].
	admittedSubmits       []*command.Submit
	responseIndexBySubmit []int
	// recordedResults applies when a request is retried. An item may fail validation now even
	// though an earlier try proposed it. recordedResults holds the earlier results of such items,
	// and responseIndexByRecorded holds their positions in response.Items.
	recordedResults         []command.Result
	responseIndexByRecorded []int
	batchTarget             BatchTarget
	scratchSubmission       submission.Submission // reused for each item
	// itemsNeedJSONCheck is set for NDJSON, whose lines have not yet been validated as JSON.
	itemsNeedJSONCheck bool
	atomic             bool
	dependencyStates   map[job.ID]job.State // see ResolveDependencies
}

func (b *bulkSubmission) rejectItem(index int, p *api.Problem) {
	b.response.Items[index] = api.BatchItem{Index: index, Status: p.Status, Problem: p}
	b.response.Rejected++
}

// submitBulkWithoutBatch serves POST /v1/jobs/batch. Despite its path, this route submits many jobs
// without creating a batch resource for them.
func (h *Handler) submitBulkWithoutBatch(x *rest.Exchange) error {
	return h.SubmitBulk(x, BatchTarget{})
}

func maxBulkBodyBytes(atomic bool) int64 {
	if atomic {
		return rest.MaxAtomicBodyBytes
	}
	return rest.MaxBulkBodyBytes
}

// SubmitBulk submits the jobs in the request body, optionally into a batch, and responds with the
// result for each.
func (h *Handler) SubmitBulk(x *rest.Exchange, target BatchTarget) error {
	atomic := x.Query.Boolean("atomic", false)
	if err := x.Query.Err(); err != nil {
		return err
	}
	if _, err := x.Negotiate(rest.MediaJSON); err != nil {
		return err
	}
	media, err := rest.CheckContentType(x.Request, rest.MediaJSON, rest.MediaNDJSON)
	if err != nil {
		return err
	}

	body, err := x.ReadBody(maxBulkBodyBytes(atomic))
	if err != nil {
		return err
	}
	undecoded := bulkBody{raw: textfile.Decode(body.Bytes()), isNDJSON: media == rest.MediaNDJSON, atomic: atomic}
	bulk, err := h.decodeBulk(x, undecoded, target)
	rest.PutBuffer(body)

	var result *api.BatchResult
	switch {
	case atomic:
		// Even a rejection is passed on, because an earlier try of this request may have succeeded.
		result, err = h.proposeAtomic(x, bulk, err)
	case err == nil:
		result = &bulk.response
		err = h.proposeEach(x, bulk)
	}
	if err != nil {
		return err
	}

	// The client may ask for the jobs themselves. The compact row format has no place for an item's status,
	// so it is used only if every item created a job and every job could be read.
	if rest.WantsRepresentation(x.Request) {
		omitPayloads := !atomic && x.ApplyOmitPayload()
		jobs := h.readSubmittedJobs(x, result.Items, omitPayloads)
		if allItemsCreated(result) && !slices.Contains(jobs, nil) && prefersRows(x) {
			return writeJobRows(x, http.StatusOK, jobs...)
		}
		for i, j := range jobs {
			result.Items[i].Job = j.Public()
		}
	}
	return x.WriteJSON(http.StatusOK, result)
}

// allItemsCreated reports whether every submission created a new job.
func allItemsCreated(b *api.BatchResult) bool {
	return !slices.ContainsFunc(b.Items, func(item api.BatchItem) bool { return item.Status != http.StatusCreated })
}

// prefersRows reports whether the Accept header lists jobcodec.MediaType first, followed by a fallback.
func prefersRows(x *rest.Exchange) bool {
	return strings.HasPrefix(x.Request.Header.Get("Accept"), jobcodec.MediaType+",")
}

// writeJobRows responds with jobs encoded as jobcodec.MediaType.
func writeJobRows(x *rest.Exchange, status int, jobs ...*model.Job) error {
	b := rest.GetBuffer()
	defer rest.PutBuffer(b)

	rows := jobcodec.AppendListHeader(b.AvailableBuffer(), len(jobs))
	for _, j := range jobs {
		// Converting the job and its spec separately keeps both copies, about 1 KB, on the stack.
		withoutSpec := *j
		withoutSpec.Spec = nil
		public := *withoutSpec.Public()
		public.Spec = j.Spec.Public()

		var err error
		rows, err = jobcodec.AppendJob(rows, &public)
		if err != nil {
			return err
		}
	}

	b.Write(rows)
	x.WriteBody(status, jobcodec.MediaType, b)
	return nil
}

// bulkBody is the undecoded body of a bulk request.
type bulkBody struct {
	raw      []byte
	isNDJSON bool // if false, the body is a JSON array
	atomic   bool
}

// decodeBulk decodes and admits the jobs of a bulk request. The result shares no memory with body.
//
// In an atomic request, one invalid job fails the whole request, and the error lists the problems of all
// jobs. Otherwise, an invalid job only gets a rejection in the response.
func (h *Handler) decodeBulk(x *rest.Exchange, body bulkBody, target BatchTarget) (*bulkSubmission, error) {
	rawItems, err := body.splitItems()
	if err != nil {
		return nil, err
	}
	if len(rawItems) == 0 {
		return nil, rest.BadRequest("empty_batch", "the request contains no jobs")
	}
	if !x.TryReserveBodyMemory(int64(len(rawItems)) * itemOverheadBytes) {
		return nil, rest.ErrNoMemory
	}

	bulk := &bulkSubmission{
		batchTarget:           target,
		itemsNeedJSONCheck:    body.isNDJSON,
		admittedSubmits:       make([]*command.Submit, 0, len(rawItems)),
		responseIndexBySubmit: make([]int, 0, len(rawItems)),
		atomic:                body.atomic,
		dependencyStates:      map[job.ID]job.State{},
	}
	bulk.response.Items = make([]api.BatchItem, len(rawItems))

	now := h.Machine.Now()
	var fieldErrs []job.FieldError
	var firstRejection error
	expansion := h.NewExpansionBudget(x, "jobs", maxBulkBodyBytes(body.atomic))
	for i := range rawItems {
		// Check for cancellation before each job. Admitting a job can be slow, because it may
		// evaluate a schema and expressions.
		if err := x.Context().Err(); err != nil {
			return nil, err
		}

		path := rest.FieldAt("", strconv.Itoa(i))
		if !body.atomic {
			// In a non-atomic request, each job gets its own result, so errors locate fields
			// relative to the job: "/payload" instead of "/3/payload".
			path = rest.FieldPath{}
		}
		submit, err := h.decodeBulkItem(x, bulk, path, rawItems[i], now)
		if err := expansion.ChargeJob(submit, err); err != nil {
			return nil, err
		}

		switch {
		case err == nil:
			bulk.admittedSubmits = append(bulk.admittedSubmits, submit)
			bulk.responseIndexBySubmit = append(bulk.responseIndexBySubmit, i)
		case body.atomic:
			if firstRejection == nil {
				firstRejection = err
			}
			fieldErrs = append(fieldErrs, fieldErrorsOf(err, path)...)
		default:
			if err := h.replayOrRejectItem(x, bulk, i, err); err != nil {
				return nil, err
			}
		}
	}

	if firstRejection != nil {
		return nil, atomicBulkError(firstRejection, fieldErrs)
	}
	if err := CheckDependencyCount(bulk.admittedSubmits); err != nil {
		return nil, err
	}
	return bulk, nil
}

// replayOrRejectItem handles an item of a non-atomic bulk request that is about to be rejected. If
// the request is a retry and an earlier try recorded a result for the item, that result is
// replayed. Otherwise, the item is rejected.
func (h *Handler) replayOrRejectItem(x *rest.Exchange, bulk *bulkSubmission, index int, rejection error) error {
	res, found, err := h.RecordedResult(x, rest.ItemPartNumber(index))
	if found {
		bulk.recordedResults = append(bulk.recordedResults, res)
		bulk.responseIndexByRecorded = append(bulk.responseIndexByRecorded, index)
	} else if err == nil {
		bulk.rejectItem(index, x.ToProblem(x.Context(), rejection))
	}
	return err
}

// readSubmittedJobs returns the job of each item. An element of the result is nil in these cases:
//   - The item has no job.
//   - The job cannot be read.
//   - The job does not fit in the response.
//
// The client has to fetch a missing job with a separate request.
func (h *Handler) readSubmittedJobs(x *rest.Exchange, items []api.BatchItem, omitPayloads bool) []*model.Job {
	// The request's body is no longer needed, so give up its memory before reserving more for the response.
	x.Memory.Release()

	jobs := make([]*model.Job, len(items))
	size := 0
	for i := range items {
		item := &items[i]
		if item.ID == 0 {
			continue
		}
		j, err := h.Machine.Job(x.Context(), item.ID)
		if err != nil {
			continue // leave the job out of the response; the client can fetch it separately
		}
		if omitPayloads && !item.Existing {
			j = withoutPayload(j)
		}

		size += rest.EstimateJobJSONSize(j)
		if size > rest.MaxPageBytes || !x.TryReserveEncodingMemory(size) {
			return jobs
		}
		jobs[i] = j
		x.RaiseIndexHeader(backend.JobLastChangeIndex(j))
	}

	x.Header().Add("Preference-Applied", "return=representation")
	return jobs
}

// decodeBulkItem decodes and admits the job at path.
func (h *Handler) decodeBulkItem(
	x *rest.Exchange, bulk *bulkSubmission, path rest.FieldPath, raw []byte, now job.Time,
) (*command.Submit, error) {
	if bulk.itemsNeedJSONCheck {
		if err := rest.CheckJSON("the job", raw); err != nil {
			return nil, err
		}
	}

	sub, target := &bulk.scratchSubmission, &bulk.batchTarget
	if err := sub.Decode(path, raw); err != nil {
		return nil, err
	}
	if err := target.assignToBatch(path, sub); err != nil {
		return nil, err
	}

	submit, err := h.AdmitSubmission(x, sub, path, now)
	if err == nil && !bulk.atomic {
		err = rejectDependsOnItems(path, submit)
	}
	if err == nil {
		err = h.ResolveDependencies(x, path, submit, bulk.dependencyStates)
	}
	// A job that is no longer admissible may still have been accepted earlier under its idempotency key.
	if err != nil {
		submit, err = h.admitResubmission(x, sub, err)
		if err != nil {
			return nil, err
		}
	}

	submit.CallerAttempt = target.CallerAttempt
	return submit, nil
}

// splitItems returns the raw JSON of each job. If the body is a JSON array, splitItems validates
// its syntax. If the body is NDJSON, the caller must validate each line.
func (b bulkBody) splitItems() (items [][]byte, _ error) {
	body := b.raw
	if b.isNDJSON {
		for line := range bytes.Lines(body) {
			line = jsonscan.Trim(line)
			if len(line) > 0 {
				items = append(items, line)
				if len(items) > job.MaxBatchJobs {
					return nil, errTooManyJobs()
				}
			}
		}
		return items, nil
	}

	if err := rest.CheckJSON("the body", body); err != nil {
		return nil, err
	}
	body = jsonscan.Trim(body)
	if body[0] != '[' {
		return nil, rest.InvalidField("wrong_type", "", "must be an array of jobs, not "+rest.JSONTypeName(body)).AboutBody()
	}

	for _, item := range jsonscan.Elements(body) {
		items = append(items, item)
		if len(items) > job.MaxBatchJobs {
			return nil, errTooManyJobs()
		}
	}
	return items, nil
}

func errTooManyJobs() error {
	return rest.TooLarge("", fmt.Sprintf("has more than %d jobs; split them across several requests", job.MaxBatchJobs)).AboutBody()
}

// fieldErrorsOf converts the rejection of one job to field errors, which an atomic request combines
// into a single response. If err names no field, the result points to the whole job, whose location
// in the request body is p.
func fieldErrorsOf(err error, p rest.FieldPath) []job.FieldError {
	problem, ok := rest.ProblemFromError(err)
	if !ok {
		return nil
	}
	if len(problem.Errors) == 0 {
		return []job.FieldError{{Pointer: p.String(), Detail: problem.Detail}}
	}
	return problem.Errors
}

// atomicBulkError returns the error that rejects a whole atomic request. The result has the same
// kind and code as the error of the first rejected job.
func atomicBulkError(first error, fieldErrs []job.FieldError) error {
	problem, ok := rest.ProblemFromError(first)
	if !ok {
		return first
	}

	total := len(fieldErrs)
	fieldErrs = fieldErrs[:min(total, rest.MaxFieldErrors)]
	cause := job.Errorf(job.KindOf(first), problem.Code, "%s; no jobs were created (errors in the request: %d)",
		rest.FormatFieldError(fieldErrs[0]), total)
	return &rest.HTTPError{Cause: cause, FieldErrors: fieldErrs}
}

// proposeAtomic proposes all jobs in one command, so that either all or none are created. The
// caller passes in the two results of decodeBulk: the decoded request and its error, if any.
func (h *Handler) proposeAtomic(x *rest.Exchange, bulk *bulkSubmission, rejection error) (*api.BatchResult, error) {
	submitAll := &command.SubmitAll{}
	if rejection == nil {
		submitAll.Jobs = make([]command.Submit, len(bulk.admittedSubmits))
		for i, s := range bulk.admittedSubmits {
			submitAll.Jobs[i] = *s
		}
	}

	res, err := h.ProposeChecked(x, 0, submitAll, rejection)
	if err != nil {
		return nil, err
	}

	result := &api.BatchResult{Items: make([]api.BatchItem, len(res.Jobs)), Accepted: len(res.Jobs)}
	for i, jobID := range res.Jobs {
		result.Items[i] = acceptedItem(i, jobID, false, 0)
	}
	for _, d := range res.Duplicates {
		result.Items[d.Item] = acceptedItem(d.Item, res.Jobs[d.Item], true, d.Outcome)
	}
	return result, nil
}

func acceptedItem(index int, id job.ID, existing bool, outcome job.DedupOutcome) api.BatchItem {
	status := http.StatusCreated
	if existing {
		status = http.StatusOK
	}
	return api.BatchItem{Index: index, Status: status, ID: id, Existing: existing, DedupOutcome: outcome}
}

// proposeEach proposes one command for each job, so that jobs are accepted or rejected
// independently.
func (h *Handler) proposeEach(x *rest.Exchange, bulk *bulkSubmission) error {
	request, err := x.RequestIDAndDigest()
	if err != nil {
		return err
	}

	items := make([]command.Item, len(bulk.admittedSubmits))
	for i, s := range bulk.admittedSubmits {
		items[i] = command.Item{
			Request:     request,
			RequestPart: rest.ItemPartNumber(bulk.responseIndexBySubmit[i]),
			Command:     s,
		}
	}

	var results []command.Result
	if len(items) > 0 {
		results, err = h.ProposeItems(x.Context(), x, items...)
		if err != nil {
			return err
		}
	}

	positions := slices.Concat(bulk.responseIndexBySubmit, bulk.responseIndexByRecorded)
	return h.addResults(x, bulk, append(results, bulk.recordedResults...), positions)
}

// addResults stores the outcome of results[i] in the response item at positions[i], and waits until this
// node has applied the accepted jobs. It fails if an item's error concerns the whole request.
func (h *Handler) addResults(x *rest.Exchange, bulk *bulkSubmission, results []command.Result, positions []int) error {
	var lastIndex uint64 // in the log
	allReplayed := len(results) > 0
	for i, res := range results {
		position := positions[i]
		allReplayed = allReplayed && res.Replayed
		if err := res.Error(); err != nil {
			if rest.IsRequestIDError(err) || bulk.isRejectedByBatch(err) {
				return err
			}
			bulk.rejectItem(position, x.ToProblem(x.Context(), err))
			continue
		}
		bulk.response.Items[position] = acceptedItem(position, res.Job, res.Existing, res.DedupOutcome)
		bulk.response.Accepted++
		lastIndex = max(lastIndex, res.Index)
	}

	if allReplayed {
		x.SetReplayedHeader()
	}
	if lastIndex > 0 {
		x.SetIndexHeader(lastIndex)
	}
	return h.Machine.WaitApplied(x.Context(), lastIndex)
}

// CheckDependencyCount returns an error if the submissions of one request have too many
// dependencies in total.
func CheckDependencyCount(submits []*command.Submit) error {
	total := 0
	for _, submit := range submits {
		if d := submit.Spec.DependsOn; d != nil {
			total += len(d.Jobs) + len(d.Items)
		}
	}
	if total <= job.MaxBatchJobs {
		return nil
	}
	return rest.TooLarge("", fmt.Sprintf("has %d dependencies in total; the limit is %d", total, job.MaxBatchJobs)).AboutBody()
}

// BatchTarget is the batch that a bulk submission adds its jobs to. The zero value means no batch.
type BatchTarget struct {
	BatchID       job.ID
	CallerAttempt *command.AttemptRef
}

// assignToBatch adds the submission s to the target batch. It fails if s specifies a different
// batch. The error uses p, the location of s in the request body.
func (t *BatchTarget) assignToBatch(p rest.FieldPath, s *submission.Submission) error {
	if t.BatchID == 0 {
		return nil
	}
	if s.Spec.Batch != 0 && s.Spec.Batch != t.BatchID {
		return rest.InvalidFields("invalid_value", []job.FieldError{{
			Pointer: rest.FieldAt(p.String(), "batch").String(),
			Detail:  fmt.Sprintf("is %d, but the request adds jobs to batch %d; omit the field", s.Spec.Batch, t.BatchID),
		}})
	}
	s.Spec.Batch = t.BatchID
	return nil
}

// isRejectedByBatch reports whether an item's error means that the target batch accepts no jobs from
// this caller. Such an error rejects the whole request, unless some jobs have already been accepted.
func (b *bulkSubmission) isRejectedByBatch(err error) bool {
	return b.response.Accepted == 0 && b.batchTarget.isRequestLevelError(err)
}

// isRequestLevelError reports whether err concerns the target batch or the caller, and not a single job.
func (t *BatchTarget) isRequestLevelError(err error) bool {
	problem, ok := rest.ProblemFromError(err)
	codes := []string{job.ErrBatchNotFound.Code, "batch_closed", "batch_cancelled", job.ErrJobNotFound.Code, job.ErrStaleFence.Code}
	return ok && t.BatchID != 0 && slices.Contains(codes, problem.Code)
}
