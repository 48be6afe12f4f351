package jobimport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/pipeline"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// Result is the outcome of an import. Its maps are keyed by the IDs of the originals.
type Result struct {
	Imported int               `json:"imported"`
	Existing int               `json:"existing"`
	Skipped  int               `json:"skipped"`
	Rejected map[job.ID]string `json:"rejected"`
	NewIDs   map[job.ID]job.ID `json:"new_ids"`
}

// Importer submits copies of jobs.
type Importer struct {
	Result Result
	// FailedID is the job that an error from Import concerns.
	FailedID job.ID

	client  *client.Client
	caller  string
	ignored []string

	// batch holds the copies that have not been submitted yet, oldest first.
	batch      []*jobCopy
	batchBytes int
}

// A batch is submitted when it reaches either limit.
const (
	maxBatchJobs  = 500
	maxBatchBytes = 512 << 10
)

type jobCopy struct {
	original   job.ID
	submission api.Submission
	// outcome is set once a batch with the copy has been accepted.
	outcome api.BatchItem
}

// New returns an Importer for a client whose identity is caller. The ignored names are from [Differences].
func New(c *client.Client, caller string, ignored []string) *Importer {
	result := Result{Rejected: map[job.ID]string{}, NewIDs: map[job.ID]job.ID{}}
	return &Importer{Result: result, client: c, caller: caller, ignored: ignored}
}

// Import imports jobs and records the outcomes. Pass them oldest first, so that a job follows its
// dependencies. The copies are created in that order. An error means that the import is incomplete.
func (im *Importer) Import(ctx context.Context, jobs []*job.Job) error {
	needsNoRecovery := func(j *job.Job) bool { return j.CancelRequested || (j.State.Terminal() && !j.State.DeadLetter()) }
	needed := slices.DeleteFunc(slices.Clone(jobs), needsNoRecovery)
	im.Result.Skipped += len(jobs) - len(needed)

	for group := range slices.Chunk(needed, maxBatchJobs) {
		err := pipeline.Each(group, im.liveJobFinder(ctx, group), func(j, live *job.Job, err error) error {
			if im.batchBytes >= maxBatchBytes || im.dependsOnBatch(j) || im.dependsOnBatch(live) {
				if err := im.submitBatch(ctx); err != nil {
					return err
				}
			}
			if err == nil || errors.Is(err, job.ErrJobNotFound) {
				err = im.add(ctx, j, live)
			}
			return im.recordError(j.ID, err)
		})
		if err := cmp.Or(err, im.submitBatch(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// liveJobFinder returns a function that finds a job of the group in the cluster. It lists the jobs with the
// group's types and creation times, which never change. If that list is long or fails, it gets each job.
func (im *Importer) liveJobFinder(ctx context.Context, group []*job.Job) func(*job.Job) (*job.Job, error) {
	opts := client.ListOptions{Limit: 2 * maxBatchJobs, PageSize: maxBatchJobs, Linearizable: true}
	first, last := group[0].CreatedAt, group[0].CreatedAt
	for _, j := range group {
		first, last = min(first, j.CreatedAt), max(last, j.CreatedAt)
		opts.Types = sliceutil.AppendMissing(opts.Types, j.Type)
	}
	opts.CreatedAfter, opts.CreatedBefore = first.Time(), (last + 1).Time()

	listed := map[job.ID]*job.Job{}
	for live, err := range im.client.Jobs.List(ctx, opts) {
		if err != nil || len(listed) == opts.Limit-1 {
			return func(j *job.Job) (*job.Job, error) { return im.client.Jobs.Get(ctx, j.ID) }
		}
		listed[live.ID] = live
	}
	return func(j *job.Job) (*job.Job, error) { return listed[j.ID], nil } //nolint:unparam // the other finder can fail
}

// dependsOnBatch reports whether j, which may be nil, may depend on a job whose copy has no ID yet.
func (im *Importer) dependsOnBatch(j *job.Job) bool {
	return j != nil && j.DependsOn != nil && len(im.batch) > 0 &&
		slices.ContainsFunc(j.DependsOn.Jobs, func(id job.ID) bool { return id >= im.batch[0].original })
}

// recordError records err if it rejects only one job, and otherwise returns it.
func (im *Importer) recordError(id job.ID, err error) error {
	if rejectsOneJob(err) {
		im.Result.Rejected[id] = err.Error()
		return nil
	}
	if err != nil {
		im.FailedID = cmp.Or(im.FailedID, id)
	}
	return err
}

// rejectsOneJob reports whether err concerns only the current job, so that the import can continue.
func rejectsOneJob(err error) bool {
	return hasStatus(err, http.StatusBadRequest, http.StatusForbidden, http.StatusConflict, http.StatusUnprocessableEntity) ||
		err != nil && job.KindOf(err) == job.Invalid
}

func hasStatus(err error, statuses ...int) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains(statuses, e.Status)
}

// add puts a copy of j in the batch, if j needs one. live is the cluster's job with j's ID, or nil.
func (im *Importer) add(ctx context.Context, j, live *job.Job) error {
	if live != nil && live.CreatedAt == j.CreatedAt { // another cluster may use the ID for another job
		return im.countExisting(live)
	}

	submission, err := im.prepare(ctx, j)
	if err != nil {
		return err
	}
	// The copy must not be merged, ordered or delayed by an option of its task that the original did not have.
	submission.Without = model.RemovableOptions.Names()

	im.batch = append(im.batch, &jobCopy{original: j.ID, submission: submission})
	im.batchBytes += len(j.Payload) + len(j.PayloadBytes)
	return nil
}

// submitBatch submits the batch and empties it. The request is atomic, so that after a rejection the copies
// can still be created in order, one at a time.
func (im *Importer) submitBatch(ctx context.Context) error {
	batch := im.batch
	im.batch, im.batchBytes = nil, 0
	var submissions []api.Submission
	for _, c := range batch {
		submissions = append(submissions, c.submission)
	}

	result, err := im.client.SubmitBatch(ctx, submissions, client.BatchOptions{Atomic: true})
	if e, ok := errors.AsType[*client.Error](err); err != nil && (!ok || e.Status/100 != 4) {
		im.FailedID = cmp.Or(im.FailedID, batch[0].original)
		return err
	}

	var unsettled []*jobCopy
	for i, c := range batch {
		if err == nil {
			c.outcome = result.Items[i]
		}
		if c.outcome.Status == http.StatusCreated {
			im.Result.NewIDs[c.original] = c.outcome.ID
			im.Result.Imported++
		} else {
			unsettled = append(unsettled, c)
		}
	}

	getExisting := func(c *jobCopy) (*job.Job, error) {
		if !c.outcome.Existing {
			return nil, job.ErrJobNotFound
		}
		return im.client.Jobs.Get(ctx, c.outcome.ID)
	}
	return pipeline.Each(unsettled, getExisting, func(c *jobCopy, existing *job.Job, err error) error {
		if err != nil {
			return im.recordError(c.original, im.submitAlone(ctx, c))
		}
		return im.recordError(c.original, im.countStored(c, existing, true))
	})
}

func (im *Importer) submitAlone(ctx context.Context, c *jobCopy) error {
	submission := c.submission
	stored, outcome, err := im.client.SubmitWithOutcome(ctx, submission)
	if hasStatus(err, http.StatusForbidden) {
		// The original contains the keys that its job type computed, but only an operator may submit
		// such keys explicitly. Try again without them, so that the cluster computes them again.
		if jobType, typeErr := im.client.Types.Get(ctx, submission.Type); typeErr == nil && jobType.Defaults != nil {
			inheritComputedKeys(&submission, jobType.Defaults)
			stored, outcome, err = im.client.SubmitWithOutcome(ctx, submission)
		}
	}
	if err != nil {
		return err
	}
	return im.countStored(c, stored, outcome != 0)
}

// countStored counts the job that the cluster returned for c.
func (im *Importer) countStored(c *jobCopy, stored *job.Job, wasImportedBefore bool) error {
	// A different idempotency key means that the submission was deduplicated against an unrelated job.
	if stored.IdempotencyKey != c.submission.IdempotencyKey {
		return rejectf("job %d now has its unique key; if you need both, import it after that job has finished", stored.ID)
	}
	im.Result.NewIDs[c.original] = stored.ID
	if wasImportedBefore {
		return im.countExisting(stored)
	}
	im.Result.Imported++
	return nil
}

// inheritComputedKeys omits the submission's limits that equal the defaults apart from their computed keys.
func inheritComputedKeys(submission *api.Submission, defaults *job.Defaults) {
	sameConcurrency := func(c, want job.Concurrency) bool {
		if want.KeyFrom != "" {
			c.Key, c.KeyFrom = want.Key, want.KeyFrom
		}
		return c == want
	}
	sameRate := func(r, want job.Rate) bool {
		if want.KeyFrom != "" {
			r.Key, r.KeyFrom = want.Key, want.KeyFrom
		}
		return r == want
	}

	if slices.EqualFunc(submission.Concurrency, defaults.Concurrency, sameConcurrency) {
		submission.Concurrency = nil
	}
	if slices.EqualFunc(submission.Rate, defaults.Rate, sameRate) {
		submission.Rate = nil
	}
	if defaults.FairnessKeyFrom != "" {
		submission.FairnessKey = ""
	}
	if defaults.OrderingKeyFrom != "" {
		submission.OrderingKey = ""
	}
}

// countExisting counts an original or an earlier copy that is in the cluster, unless it still needs recovery.
func (im *Importer) countExisting(live *job.Job) error {
	for _, id := range live.WaitingFor {
		if copied := im.Result.NewIDs[id]; copied != 0 && copied != id {
			return rejectf("it depends on job %d, not on its copy; delete job %d and repeat the import", id, live.ID)
		}
	}
	if live.State == job.Cancelled {
		return rejectf("it is in the cluster, but cancelled; retry job %d instead", live.ID)
	}
	im.Result.Existing++
	return nil
}

// prepare returns the submission for a copy of j, or the reason to reject j.
func (im *Importer) prepare(ctx context.Context, j *job.Job) (submission api.Submission, err error) {
	now := job.TimeOf(time.Now())
	if err := cmp.Or(checkCopyable(j, now), checkOwner(j, im.caller)); err != nil {
		return submission, err
	}

	dependsOn, missingJobs, err := im.resolveDependencies(ctx, j)
	if err != nil {
		return submission, err
	}
	missingArtifacts, err := im.missingArtifacts(ctx, j)
	if err != nil {
		return submission, err
	}

	var names, effects []string
	for _, d := range slices.Concat(differencesOf(j, now), missingJobs, missingArtifacts) {
		if !slices.Contains(im.ignored, d.name) {
			names = append(names, d.name)
			effects = append(effects, d.effect)
		}
	}
	if len(names) > 0 {
		return submission, rejectf("%s; to accept that, pass --ignore %s",
			strings.Join(effects, "; "), strings.Join(slices.Compact(names), ","))
	}
	return submissionFor(j, dependsOn)
}

// resolveDependencies returns j's dependencies under their current IDs. It includes those that have
// finished, because the handler may read their results.
func (im *Importer) resolveDependencies(ctx context.Context, j *job.Job) (dependsOn job.DependsOn, missing []difference, _ error) {
	if j.DependsOn == nil {
		return dependsOn, nil, nil
	}
	dependsOn.OnFailure = j.DependsOn.OnFailure
	for _, id := range j.DependsOn.Jobs {
		if im.Result.Rejected[id] != "" && slices.Contains(j.WaitingFor, id) {
			return dependsOn, nil, rejectf("it waits for job %d, which was rejected; recover that job and repeat the import", id)
		}
		if copied := im.Result.NewIDs[id]; copied != 0 {
			dependsOn.Jobs = append(dependsOn.Jobs, copied)
			continue
		}

		live, err := im.client.Jobs.Get(ctx, id)
		switch {
		case err == nil && live.CreatedAt <= j.CreatedAt: // a newer job with the ID is from another cluster
			dependsOn.Jobs = append(dependsOn.Jobs, id)
		case err != nil && !errors.Is(err, job.ErrJobNotFound):
			return dependsOn, nil, err
		case slices.Contains(j.WaitingFor, id):
			return dependsOn, nil, rejectf("it waits for job %d, which is not in the cluster; import both together", id)
		default:
			effect := fmt.Sprintf("a copy could not read the result of job %d, which was deleted", id)
			missing = append(missing, difference{"dependencies", effect})
		}
	}
	return dependsOn, missing, nil
}

var artifactDigest = regexp.MustCompile(`"(` + api.DigestPrefix + `[0-9a-f]{64})"`)

// missingArtifacts finds the artifacts in j's payload that are gone, as they may be once j no longer retains them.
func (im *Importer) missingArtifacts(ctx context.Context, j *job.Job) (missing []difference, _ error) {
	for _, match := range artifactDigest.FindAllSubmatch(j.Payload, -1) {
		digest := string(match[1])
		_, err := im.client.Artifacts.Get(ctx, digest)
		switch {
		case hasStatus(err, http.StatusNotFound, http.StatusForbidden):
			missing = append(missing, difference{"artifacts", "artifact " + digest + " is not available (upload it again)"})
		case err != nil:
			return nil, err
		}
	}
	return missing, nil
}

// submissionFor returns the submission that recreates j. It never replaces a newer job's payload.
func submissionFor(j *job.Job, dependsOn job.DependsOn) (submission api.Submission, err error) {
	spec := *j.Spec
	// The idempotency key keeps a repeated import from creating a second copy.
	spec.IdempotencyKey = cmp.Or(j.IdempotencyKey, fmt.Sprintf("import-%d-%d", j.ID, j.CreatedAt))
	spec.RunAt = cmp.Or(j.ReadyAt, j.RunAt)
	spec.Payload = nil
	spec.Debounce = nil
	spec.Collect = nil
	spec.DependsOn = nil
	spec.Batch = 0
	spec.CreatedBy = ""

	// Convert the spec to a submission through JSON, in which the two types share their field names.
	text, err := json.Marshal(spec)
	if err != nil {
		return submission, err
	}
	if err := json.Unmarshal(text, &submission); err != nil {
		return submission, err
	}

	// Until a job has run, the built-in number of attempts may stand in for its task's. Leave it open in the copy.
	builtIn := job.DefaultMaxAttempts
	if j.OrderingKey != "" {
		builtIn = job.DefaultOrderedAttempts
	}
	if (!hasRun(j) || len(j.Attempts) == 0) && j.MaxAttempts == builtIn {
		submission.MaxAttempts = 0
	}
	if submission.Metadata == nil {
		submission.Metadata = map[string]string{}
	}
	submission.Metadata[model.ImportedFrom] = j.ID.String()
	submission.Payload = json.RawMessage(j.Payload)
	if j.Collected != nil {
		submission.Payload = j.Collected.Payloads
	}
	if submission.Unique != nil && submission.Unique.OnConflict == job.ConflictReplace {
		submission.Unique.OnConflict = job.ConflictReturn
	}
	if len(dependsOn.Jobs) > 0 {
		submission.DependsOn = &dependsOn
	}
	return submission, nil
}
