package task

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/internal/declared"
)

// Definition describes a job type whose payload is an In and whose result is an Out. Its fields are
// those of [api.Submission], and set the default options of its jobs. Only Type is required. Leave
// Payload nil. The handler may be written in any language.
//
//	var Encode = task.Definition[Part, string]{Type: "video.encode", Queue: "gpu", Timeout: time.Hour}
//
// A []byte is sent as raw bytes, and other values are encoded with encoding/json. If the task has no
// payload or no result, use any and pass nil. The methods are safe for concurrent use.
type Definition[In, Out any] api.Submission

// WithFailureHandler returns a copy of the task that sets OnFailure to another task with the same payload.
// The cluster creates one job of that task each time a job of this one ends as failed, timed out or
// expired. Its handler finds the details in the FailureOf field of its job.
//
//	var EncodeFailed = task.Definition[Part, any]{Type: "video.encode_failed"}
//	var Encode = task.Definition[Part, string]{Type: "video.encode"}.WithFailureHandler(EncodeFailed)
func (d Definition[In, Out]) WithFailureHandler(handler Definition[In, any]) Definition[In, Out] {
	d.OnFailure = handler.Type
	return d
}

// Enqueue submits a job and returns as soon as the job is durable. If the job is deduplicated, the
// handle refers to the existing job. The errors are those of [client.Client.Submit].
func (d Definition[In, Out]) Enqueue(ctx context.Context, c *client.Client, payload In, options ...Option) (Handle[Out], error) {
	j, outcome, err := c.SubmitWithOutcome(ctx, d.Submission(payload, options...))
	if err != nil {
		return Handle[Out]{}, fmt.Errorf("enqueue %s: %w", d.Type, err)
	}
	handle := d.HandleFor(c, j.ID)
	handle.Deduplicated = outcome != 0
	return handle, nil
}

// EnqueueMany submits one job for each payload, and returns their handles in order. It accepts up to
// 10,000 jobs and 4 MiB. If the cluster rejects one job, it creates none. To mix tasks or options, pass
// the results of [Definition.Submission] to [client.Client.SubmitBatch].
func (d Definition[In, Out]) EnqueueMany(ctx context.Context, c *client.Client, payloads []In, options ...Option) ([]Handle[Out], error) {
	jobs := make([]api.Submission, len(payloads))
	for i, payload := range payloads {
		jobs[i] = d.Submission(payload, options...)
	}

	result, err := c.SubmitBatch(ctx, jobs, client.BatchOptions{Atomic: true})
	if err != nil {
		return nil, fmt.Errorf("enqueue %s: %w", d.Type, err)
	}

	handles := make([]Handle[Out], len(jobs))
	for i, item := range result.Items {
		handles[i] = d.HandleFor(c, item.ID)
		handles[i].Deduplicated = item.Existing
	}
	return handles, nil
}

// Schedule creates or updates the named schedule, which enqueues the task at the times given by a cron
// expression such as "0 9 * * MON" or "@every 90s". The default time zone is UTC.
//
// Every replica of your program can call Schedule at every start: each tick still creates one job, and a
// paused schedule stays paused. The cluster keeps the schedule until you delete it.
func (d Definition[In, Out]) Schedule(
	ctx context.Context, c *client.Client, name, expression string, payload In, options ...ScheduleOption,
) error {
	schedule := api.ScheduleDefinition{Expressions: []string{expression}, Template: api.ScheduleTemplate(d.Submission(payload))}
	for _, apply := range options {
		apply(&schedule)
	}
	// If an option has cleared a field that cannot be turned off, each tick takes it from the task again.
	_ = declared.KeepRemovals((*api.Submission)(&d), (*api.Submission)(&schedule.Template))

	if _, err := c.Schedules.Put(ctx, name, schedule, client.Precondition{}); err != nil {
		return fmt.Errorf("store schedule %q: %w", name, err)
	}
	return nil
}

// Call runs the handler on a connected agent and returns its result. It creates no job, so nothing is
// stored or retried, and of the task's options only Timeout and Requires apply, the latter unless you
// name an agent. Others cause one warning in log/slog. If the handler fails, the error is a [*client.CallError].
func (d Definition[In, Out]) Call(ctx context.Context, c *client.Client, payload In, options ...CallOption) (Out, error) {
	opts := client.CallOptions{Selector: d.Requires, Timeout: d.Timeout}
	for _, apply := range options {
		apply(&opts)
	}

	appliedOptions := []string{"Timeout", "Requires"}
	// A named agent replaces the task's Requires, but not a different selector that an option has set.
	if opts.Agent != "" && opts.Selector == d.Requires {
		opts.Selector = ""
		appliedOptions = []string{"Timeout"}
	}
	d.warnAboutOptions("some of a task's options do not apply to a call", appliedOptions,
		"enqueue the task, or call a definition without them")

	return client.Invoke[Out](ctx, c, d.Type, payload, opts)
}

// Submission returns a job without submitting it. Use it to enqueue the task in a database transaction
// or as part of a batch:
//
//	err := outbox.Enqueue(ctx, tx.Exec, SendEmail.Submission(email))
func (d Definition[In, Out]) Submission(payload In, options ...Option) api.Submission {
	d.warnAboutPayload()
	submission := api.Submission(d)
	submission.Payload = payload

	// Options commonly add to these fields, which must not change the shared definition.
	submission.Tags = slices.Clone(submission.Tags)
	submission.Metadata = maps.Clone(submission.Metadata)
	for _, apply := range options {
		apply(&submission)
	}

	if len(options) > 0 || len(d.Without) > 0 {
		if name := declared.KeepRemovals((*api.Submission)(&d), &submission); name != "" {
			submission.Payload = invalidPayload{fmt.Errorf("a job cannot remove the option %s, which the task %s declares; pass another value", name, d.Type)}
		}
	}
	return submission
}

// invalidPayload makes every route reject a submission, which cannot carry an error itself.
type invalidPayload struct{ err error }

// MarshalJSON implements json.Marshaler.
func (p invalidPayload) MarshalJSON() ([]byte, error) { return nil, p.err }
