package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// bulkSubmission is a batch while it is being recorded.
type bulkSubmission struct {
	response api.BatchResult
	// submits are the good ones, places where they stand in the answer.
	submits      []*command.Submit
	indexes      []int
	target       batchTarget
	decodeBuffer submission // one job after the other
	// needsJSONCheck means that the text of a job may not be JSON.
	needsJSONCheck bool
}

func (b *bulkSubmission) rejectItem(place int, p *api.Problem) {
	b.response.Items[place] = api.BatchItem{Index: place, Status: p.Status, Problem: p}
	b.response.Refused++
}

// submitBatch answers POST /v1/jobs/batch.
func (h *submitHandler) submitBatch(w *response, r *http.Request, q *query) error {
	return h.submitBulk(w, r, q, batchTarget{})
}

func batchBodyLimit(atomic bool) int64 {
	if atomic {
		return maxAtomicBody
	}
	return maxBatchBody
}

// submitBulk records the jobs of a request, and answers for each of them.
func (h *submitHandler) submitBulk(w *response, r *http.Request, q *query, to batchTarget) error {
	atomic := q.boolean("atomic", false)
	if err := q.err(); err != nil {
		return err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	if r.Header.Get("Idempotency-Key") != "" {
		return errInvalidHeader("Idempotency-Key", "is for one job; give each job of a batch its own idempotency_key, or send Orrery-Request-Id")
	}
	media, err := checkContentType(r, mediaJSON, mediaNDJSON)
	if err != nil {
		return err
	}
	body, err := w.readBody(r, batchBodyLimit(atomic))
	if err != nil {
		return err
	}
	b, err := h.decodeBulk(w, r, bulkBody{body.Bytes(), media == mediaNDJSON, atomic}, to)
	putBuffer(body)
	if err != nil {
		return err
	}
	request, err := w.dedupRequest(r)
	if err != nil {
		return err
	}
	if atomic {
		err = h.proposeAtomic(r.Context(), w, b, request)
	} else {
		err = h.proposeEach(r.Context(), w, b, request)
	}
	if err != nil {
		return err
	}
	if wantsRepresentation(r) {
		h.attachJobs(r.Context(), w, &b.response)
		if jobs := createdJobs(&b.response); jobs != nil && strings.HasPrefix(r.Header.Get("Accept"), job.RowsMediaType+",") {
			return h.writeJobRows(w, jobs)
		}
	}
	return w.writeJSON(http.StatusOK, &b.response)
}

// createdJobs returns the jobs when they are all that there is to say: each submission has made a
// new one. Otherwise it returns nil.
func createdJobs(b *api.BatchResult) []*job.Job {
	jobs := make([]*job.Job, len(b.Items))
	for i, item := range b.Items {
		if item.Status != http.StatusCreated || item.Job == nil {
			return nil
		}
		jobs[i] = item.Job
	}
	return jobs
}

// writeJobRows answers with jobs as job.RowsMediaType.
func (h *submitHandler) writeJobRows(w *response, jobs []*job.Job) error {
	b := getBuffer()
	defer putBuffer(b)
	rows, err := job.AppendRows(b.AvailableBuffer(), jobs)
	if err != nil {
		return err
	}
	b.Write(rows)
	w.writeBody(http.StatusOK, job.RowsMediaType, b)
	return nil
}

// bulkBody is the body of a request with many jobs.
type bulkBody struct {
	raw    []byte
	ndjson bool // it is NDJSON, not an array
	atomic bool
}

// decodeBulk makes the commands of a batch, which share no memory with its text.
func (h *submitHandler) decodeBulk(w *response, r *http.Request, body bulkBody, to batchTarget) (*bulkSubmission, error) {
	raw, err := body.split()
	if err != nil {
		return nil, err
	}
	if len(raw) == 0 {
		return nil, errInvalid("empty_batch", "the batch has no jobs")
	}
	b := &bulkSubmission{target: to, needsJSONCheck: body.ndjson, submits: make([]*command.Submit, 0, len(raw)), indexes: make([]int, 0, len(raw))}
	b.response.Items = make([]api.BatchItem, len(raw))
	now := job.TimeOf(time.Now())
	var wrong []job.FieldError
	var first error
	states := map[job.ID]job.State{}
	expanded := h.newExpansionBudget(r.Context(), w, "jobs", batchBodyLimit(body.atomic))
	for i := range raw {
		// Each job may evaluate a schema and expressions.
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		p := fieldAt("", strconv.Itoa(i))
		if !body.atomic {
			// Each job is answered for on its own: what is wrong with it stands at
			// its own pointers.
			p = fieldPath{}
		}
		submit, err := h.decodeBatchItem(w, b, p, raw[i], now)
		if err == nil && !body.atomic {
			err = checkNoBatchItems(p, submit)
		}
		if err == nil {
			err = h.resolveDependencies(r.Context(), w, p, submit, states)
		}
		if err != nil && submit != nil && h.backend.alreadyRecorded(w, r, requestPart(body.atomic, i), submit.Spec.IdempotencyKey) {
			err = nil
		}
		if err := expanded.addJob(submit, err); err != nil {
			return nil, err
		}
		switch {
		case err == nil:
			b.submits, b.indexes = append(b.submits, submit), append(b.indexes, i)
		case body.atomic:
			if first == nil {
				first = err
			}
			wrong = append(wrong, fieldErrorsOf(err, p)...)
		default:
			b.rejectItem(i, w.toProblem(r.Context(), err))
		}
	}
	if first != nil {
		return nil, atomicBatchError(first, wrong)
	}
	if err := checkDependencyCount(b.submits); err != nil {
		return nil, err
	}
	return b, nil
}

// attachJobs puts the jobs beside their ids, as far as there is room. Without a job the client
// has to ask for it.
func (h *submitHandler) attachJobs(ctx context.Context, w *response, answer *api.BatchResult) {
	w.releaseBody()
	size := 0
	for i := range answer.Items {
		item := &answer.Items[i]
		if item.ID == 0 {
			continue
		}
		j, err := h.machine.Job(ctx, item.ID)
		if err != nil {
			continue // deleted since, or the client's next request hears why
		}
		if size += jobJSONSize(j); size > maxPageBytes || size > unmeteredResponseBytes && !w.tryReserveResponse(3*int64(size)) {
			return
		}
		item.Job = j
		w.raiseIndex(lastChangeIndex(j))
	}
	w.Header().Set("Preference-Applied", "return=representation")
}

// decodeBatchItem reads one job, which stands at p.
func (h *submitHandler) decodeBatchItem(w *response, b *bulkSubmission, p fieldPath, raw []byte, now job.Time) (*command.Submit, error) {
	if b.needsJSONCheck {
		if f := checkJSON("the job", raw); f != nil {
			return nil, f
		}
	}
	s, to := &b.decodeBuffer, &b.target
	err := s.decode(p, raw)
	if err == nil {
		err = to.assign(p, s)
	}
	if err != nil {
		return nil, err
	}
	c, err := h.admitSubmission(w, s, p, now)
	if c != nil {
		c.Caller = to.from
	}
	return c, err
}

// split returns the text of each job. Those of an array are valid JSON.
func (m bulkBody) split() (items [][]byte, _ error) {
	body := m.raw
	if m.ndjson {
		for line := range bytes.Lines(body) {
			if line = jsonscan.Trim(line); len(line) > 0 {
				if items = append(items, line); len(items) > job.MaxBatch {
					return nil, errTooManyJobs()
				}
			}
		}
		return items, nil
	}
	if f := checkJSON("the body", body); f != nil {
		return nil, f
	}
	body = jsonscan.Trim(body)
	if body[0] != '[' {
		return nil, errInvalidFields("wrong_type", []job.FieldError{{Pointer: "", Detail: "must be an array of jobs, not " + jsonTypeName(body)}})
	}
	for _, item := range jsonscan.Elements(body) {
		if items = append(items, item); len(items) > job.MaxBatch {
			return nil, errTooManyJobs()
		}
	}
	return items, nil
}

func errTooManyJobs() error {
	return errTooLarge("", fmt.Sprintf("has more than %d jobs, which is the limit", job.MaxBatch))
}

// fieldErrorsOf makes entries for the answer to an atomic batch of what is wrong with
// the job at p.
func fieldErrorsOf(err error, p fieldPath) []job.FieldError {
	problem, ok := publicProblem(err)
	if !ok {
		return nil
	}
	if len(problem.Errors) == 0 {
		return []job.FieldError{{Pointer: p.String(), Detail: problem.Detail}}
	}
	return problem.Errors
}

// atomicBatchError refuses a batch as a whole. Its kind is that of the first mistake.
func atomicBatchError(first error, wrong []job.FieldError) error {
	problem, ok := publicProblem(first)
	if !ok {
		return first
	}
	n := len(wrong)
	wrong = wrong[:min(n, maxFieldErrors)]
	e := job.Errorf(job.KindOf(first), problem.Code, "%s; %d mistakes in the batch, of which nothing was recorded", formatFieldError(wrong[0]), n)
	return &httpError{cause: e, fields: wrong}
}

// proposeAtomic records all jobs in one command, or none.
func (h *submitHandler) proposeAtomic(ctx context.Context, w *response, b *bulkSubmission, request *command.Request) error {
	all := &command.SubmitAll{Jobs: make([]command.Submit, len(b.submits))}
	for i, s := range b.submits {
		all.Jobs[i] = *s
	}
	res, err := h.backend.proposeOne(ctx, w, command.Item{Request: request, Command: all})
	if err != nil {
		return err
	}
	if len(res.Jobs) != len(b.submits) {
		return fmt.Errorf("atomic batch of %d: %d ids", len(b.submits), len(res.Jobs))
	}
	for i, jobID := range res.Jobs {
		b.response.Items[i] = api.BatchItem{Index: i, Status: http.StatusCreated, ID: jobID}
	}
	b.response.Accepted = len(res.Jobs)
	return nil
}

// proposeEach records each job on its own.
func (h *submitHandler) proposeEach(ctx context.Context, w *response, b *bulkSubmission, request *command.Request) error {
	if len(b.submits) == 0 {
		return nil
	}
	items := make([]command.Item, len(b.submits))
	for i, s := range b.submits {
		items[i] = command.Item{Request: request, Part: requestPart(false, b.indexes[i]), Command: s}
	}
	results, err := h.backend.propose(ctx, w, items...)
	if err != nil {
		return err
	}
	var last uint64
	again := true
	for i, res := range results {
		place := b.indexes[i]
		again = again && res.Replayed
		if err := res.Error(); err != nil {
			if isRequestIDError(err) || b.response.Accepted == 0 && b.target.rejectsRequest(err) {
				return err
			}
			b.rejectItem(place, w.toProblem(ctx, err))
			continue
		}
		item := api.BatchItem{Index: place, Status: http.StatusCreated, ID: res.Job, Existing: res.Existing}
		if res.Existing {
			item.Status = http.StatusOK
		}
		if res.Joined != 0 {
			item.Joined = res.Joined
		}
		b.response.Items[place] = item
		b.response.Accepted++
		last = max(last, res.Index)
	}
	if again {
		w.markRepeated()
	}
	if last > 0 {
		w.setIndex(last)
	}
	return h.machine.WaitApplied(ctx, last)
}

// checkDependencyCount refuses a batch that depends on more jobs than one request may.
func checkDependencyCount(submits []*command.Submit) error {
	n := 0
	for _, c := range submits {
		if d := c.Spec.DependsOn; d != nil {
			n += len(d.Jobs) + len(d.Items)
		}
	}
	if n <= job.MaxBatch {
		return nil
	}
	return errTooLarge("", fmt.Sprintf("has %d dependencies together, and the limit is %d", n, job.MaxBatch))
}

// batchTarget says where the jobs of a request with many go; the zero one is no batch.
type batchTarget struct {
	batch job.ID
	from  *command.Attempt
}

// assign puts a submission that stood at p into the batch.
func (x *batchTarget) assign(p fieldPath, s *submission) error {
	if x.batch == 0 {
		return nil
	}
	if s.spec.Batch != 0 && s.spec.Batch != x.batch {
		return errInvalidFields("invalid_value", []job.FieldError{{
			Pointer: fieldAt(p.String(), "batch").String(), Detail: fmt.Sprintf("is %d, and the request is about batch %d: leave it out", s.spec.Batch, x.batch),
		}})
	}
	s.spec.Batch = x.batch
	return nil
}

// rejectsRequest reports whether a whole request is refused because its batch takes nothing.
func (x *batchTarget) rejectsRequest(err error) bool {
	e, ok := publicProblem(err)
	codes := []string{job.ErrBatchNotFound.Code, "batch_closed", "batch_cancelled", job.ErrJobNotFound.Code, job.ErrStaleFence.Code}
	return ok && x.batch != 0 && slices.Contains(codes, e.Code)
}
