package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// BatchAnswer says what became of each job of a batch.
type BatchAnswer struct {
	Items    []BatchItem `json:"items" doc:"One for each job, in order."`
	Accepted int         `json:"accepted" doc:"How many were recorded, or found by their idempotency keys."`
	Refused  int         `json:"refused"`
}

// BatchItem says what became of one job of a batch.
type BatchItem struct {
	Index    int      `json:"index" doc:"The place in the request, counted from 0."`
	Status   int      `json:"status" doc:"The HTTP status that the job alone would have had." example:"201"`
	ID       job.ID   `json:"id,omitempty"`
	Existing bool     `json:"existing,omitempty" doc:"No new job was made: this is one that was there, because the idempotency key was used before, or as joined says."`
	Joined   string   `json:"joined,omitempty" doc:"How the submission became a part of a job that was there." enum:"returned,replaced,debounced,collected"`
	Job      *job.Job `json:"job,omitempty" doc:"The job, with Prefer: return=representation and unless the jobs are large."`
	Problem  *Problem `json:"problem,omitempty" doc:"Why the job was refused."`
}

// batch is a batch while it is being recorded.
type batch struct {
	answer BatchAnswer
	// submits are the good ones, places where they stand in the answer.
	submits []*command.Submit
	places  []int
	to      addition
	reads   submission // one job after the other
	// unchecked means that the text of a job may not be JSON.
	unchecked bool
}

func (b *batch) refuse(place int, p *Problem) {
	b.answer.Items[place] = BatchItem{Index: place, Status: p.Status, Problem: p}
	b.answer.Refused++
}

// submitBatch answers POST /v1/jobs/batch.
func (a *API) submitBatch(w *response, r *http.Request, q *query) error {
	return a.submitMany(w, r, q, addition{})
}

func batchBodyLimit(atomic bool) int64 {
	if atomic {
		return maxAtomic
	}
	return maxBatch
}

// submitMany records the jobs of a request, and answers for each of them.
func (a *API) submitMany(w *response, r *http.Request, q *query, to addition) error {
	atomic := q.boolean("atomic", false)
	if err := q.err(); err != nil {
		return err
	}
	if _, err := accept(r, typeJSON); err != nil {
		return err
	}
	if r.Header.Get("Idempotency-Key") != "" {
		return headerInvalid("Idempotency-Key", "is for one job; give each job of a batch its own idempotency_key, or send Orrery-Request-Id")
	}
	media, err := contentType(r, typeJSON, typeNDJSON)
	if err != nil {
		return err
	}
	body, err := a.read(w, r, batchBodyLimit(atomic))
	if err != nil {
		return err
	}
	b, err := a.decodeMany(w, r, manyJobs{body.Bytes(), media == typeNDJSON, atomic}, to)
	a.buffers.put(body)
	if err != nil {
		return err
	}
	request, err := w.request(r)
	if err != nil {
		return err
	}
	if atomic {
		err = a.recordAll(r.Context(), w, b, request)
	} else {
		err = a.recordEach(r.Context(), w, b, request)
	}
	if err != nil {
		return err
	}
	if wantsRepresentation(r) {
		a.addJobs(r.Context(), w, &b.answer)
		if jobs := b.answer.created(); jobs != nil && strings.HasPrefix(r.Header.Get("Accept"), job.RowsMediaType+",") {
			return a.replyRows(w, jobs)
		}
	}
	return a.reply(w, http.StatusOK, &b.answer)
}

// created returns the jobs when they are all that there is to say: each submission has made a
// new one. Otherwise it returns nil.
func (b *BatchAnswer) created() []*job.Job {
	jobs := make([]*job.Job, len(b.Items))
	for i, item := range b.Items {
		if item.Status != http.StatusCreated || item.Job == nil {
			return nil
		}
		jobs[i] = item.Job
	}
	return jobs
}

// replyRows answers with jobs as job.RowsMediaType.
func (a *API) replyRows(w *response, jobs []*job.Job) error {
	b := a.buffers.get()
	defer a.buffers.put(b)
	rows, err := job.AppendRows(b.AvailableBuffer(), jobs)
	if err != nil {
		return err
	}
	b.Write(rows)
	w.send(http.StatusOK, job.RowsMediaType, b)
	return nil
}

// manyJobs is the body of a request with many jobs.
type manyJobs struct {
	text   []byte
	lines  bool // it is NDJSON, not an array
	atomic bool
}

// decodeMany makes the commands of a batch, which share no memory with its text.
func (a *API) decodeMany(w *response, r *http.Request, body manyJobs, to addition) (*batch, error) {
	raw, err := body.split()
	if err != nil {
		return nil, err
	}
	if len(raw) == 0 {
		return nil, invalid("empty_batch", "the batch has no jobs")
	}
	b := &batch{to: to, unchecked: body.lines, submits: make([]*command.Submit, 0, len(raw)), places: make([]int, 0, len(raw))}
	b.answer.Items = make([]BatchItem, len(raw))
	now := job.TimeOf(time.Now())
	var wrong []job.FieldError
	var first error
	states := map[job.ID]job.State{}
	expanded := a.newExpansion(r.Context(), w, "jobs", batchBodyLimit(body.atomic))
	for i := range raw {
		// Each job may evaluate a schema and expressions.
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		p := path{"", strconv.Itoa(i)}
		if !body.atomic {
			// Each job is answered for on its own: what is wrong with it stands at
			// its own pointers.
			p = path{}
		}
		submit, err := a.decodeBatchItem(w, b, p, raw[i], now)
		if err == nil && !body.atomic {
			err = errItems(p, submit)
		}
		if err == nil {
			err = a.dependencies(r.Context(), w, p, submit, states)
		}
		if err != nil && submit != nil && a.knew(w, r, part(body.atomic, i), submit.Spec.IdempotencyKey) {
			err = nil
		}
		if err := expanded.addJob(submit, err); err != nil {
			return nil, err
		}
		switch {
		case err == nil:
			b.submits, b.places = append(b.submits, submit), append(b.places, i)
		case body.atomic:
			if first == nil {
				first = err
			}
			wrong = append(wrong, fieldsOf(err, p)...)
		default:
			b.refuse(i, a.problem(r.Context(), err))
		}
	}
	if first != nil {
		return nil, atomicRefusal(first, wrong)
	}
	if err := errDependencies(b.submits); err != nil {
		return nil, err
	}
	return b, nil
}

// addJobs puts the jobs beside their ids, as far as there is room. Without a job the client
// has to ask for it.
func (a *API) addJobs(ctx context.Context, w *response, answer *BatchAnswer) {
	w.endBody()
	size := 0
	for i := range answer.Items {
		item := &answer.Items[i]
		if item.ID == 0 {
			continue
		}
		j, err := a.machine.Job(ctx, item.ID)
		if err != nil {
			continue // deleted since, or the client's next request hears why
		}
		if size += jobSize(j); size > maxPageBytes || size > freeAnswer && !w.takeAnswer(3*int64(size)) {
			return
		}
		item.Job = j
		w.coversAtLeast(lastChange(j))
	}
	w.Header().Set("Preference-Applied", "return=representation")
}

// part is which part of a request the job at a place of a batch is.
func part(atomic bool, place int) uint32 {
	if atomic {
		return 0
	}
	return uint32(place) //nolint:gosec // at most job.MaxBatch
}

// decodeBatchItem reads one job, which stands at p.
func (a *API) decodeBatchItem(w *response, b *batch, p path, raw []byte, now job.Time) (*command.Submit, error) {
	if b.unchecked {
		if f := checkJSON("the job", raw); f != nil {
			return nil, f
		}
	}
	s, to := &b.reads, &b.to
	err := s.decode(p, raw)
	if err == nil {
		err = to.take(p, s)
	}
	if err != nil {
		return nil, err
	}
	c, err := a.command(w, s, p, now)
	if c != nil {
		c.From = to.from
	}
	return c, err
}

// split returns the text of each job. Those of an array are valid JSON.
func (m manyJobs) split() (items [][]byte, _ error) {
	body := m.text
	if m.lines {
		for line := range bytes.Lines(body) {
			if line = jsonscan.Trim(line); len(line) > 0 {
				if items = append(items, line); len(items) > job.MaxBatch {
					return nil, errBatchSize()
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
		return nil, invalidFields("wrong_type", []job.FieldError{{Pointer: "", Detail: "must be an array of jobs, not " + kindOf(body)}})
	}
	for _, item := range jsonscan.Elements(body) {
		if items = append(items, item); len(items) > job.MaxBatch {
			return nil, errBatchSize()
		}
	}
	return items, nil
}

func errBatchSize() error {
	return errTooLarge("", fmt.Sprintf("has more than %d jobs, which is the limit", job.MaxBatch))
}

// fieldsOf makes entries for the answer to an atomic batch of what is wrong with
// the job at p.
func fieldsOf(err error, p path) []job.FieldError {
	problem, ok := problemOf(err)
	if !ok {
		return nil
	}
	if len(problem.Errors) == 0 {
		return []job.FieldError{{Pointer: p.String(), Detail: problem.Detail}}
	}
	return problem.Errors
}

// atomicRefusal refuses a batch as a whole. Its kind is that of the first mistake.
func atomicRefusal(first error, wrong []job.FieldError) error {
	problem, ok := problemOf(first)
	if !ok {
		return first
	}
	n := len(wrong)
	wrong = wrong[:min(n, maxFieldErrors)]
	e := job.Errorf(job.KindOf(first), problem.Code, "%s; %d mistakes in the batch, of which nothing was recorded", sentence(wrong[0]), n)
	return &fault{public: e, fields: wrong}
}

// recordAll records all jobs in one command, or none.
func (a *API) recordAll(ctx context.Context, w *response, b *batch, request *command.Request) error {
	all := &command.SubmitAll{Jobs: make([]command.Submit, len(b.submits))}
	for i, s := range b.submits {
		all.Jobs[i] = *s
	}
	res, err := a.proposeOne(ctx, w, command.Item{Request: request, Command: all})
	if err != nil {
		return err
	}
	if len(res.Jobs) != len(b.submits) {
		return fmt.Errorf("atomic batch of %d: %d ids", len(b.submits), len(res.Jobs))
	}
	for i, jobID := range res.Jobs {
		b.answer.Items[i] = BatchItem{Index: i, Status: http.StatusCreated, ID: jobID}
	}
	b.answer.Accepted = len(res.Jobs)
	return nil
}

// recordEach records each job on its own.
func (a *API) recordEach(ctx context.Context, w *response, b *batch, request *command.Request) error {
	if len(b.submits) == 0 {
		return nil
	}
	items := make([]command.Item, len(b.submits))
	for i, s := range b.submits {
		items[i] = command.Item{Request: request, Part: part(false, b.places[i]), Command: s}
	}
	results, err := a.propose(ctx, w, items...)
	if err != nil {
		return err
	}
	var last uint64
	again := true
	for i, res := range results {
		place := b.places[i]
		again = again && res.Repeated
		if err := res.Error(); err != nil {
			if refusedByID(err) || b.answer.Accepted == 0 && b.to.refuses(err) {
				return err
			}
			b.refuse(place, a.problem(ctx, err))
			continue
		}
		item := BatchItem{Index: place, Status: http.StatusCreated, ID: res.Job, Existing: res.Existing}
		if res.Existing {
			item.Status = http.StatusOK
		}
		if res.Joined != 0 {
			item.Joined = res.Joined.String()
		}
		b.answer.Items[place] = item
		b.answer.Accepted++
		last = max(last, res.Index)
	}
	if again {
		w.repeated()
	}
	if last > 0 {
		w.index(last)
	}
	return a.machine.WaitApplied(ctx, last)
}
