package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// maxRequestBytes is the size above which a batch is split without trying to send it.
const maxRequestBytes = 4 << 20

// submit sends the jobs of the messages that are not held back, and records the outcomes. An error for a
// whole request may come from the relay's configuration or a proxy, so it rejects a message only if a node
// reports that the message alone is too large.
func (r *relay) submit(ctx context.Context, batch []*message) error {
	batch = slices.DeleteFunc(slices.Clone(batch), (*message).isHeldBack)
	jobs := make([][]byte, len(batch))
	size, hasDependencies := 0, false
	for i, m := range batch {
		jobs[i] = m.job
		size += len(m.job)
		hasDependencies = hasDependencies || m.hasDependencies
	}

	// In an atomic request, depends_on could refer to the job of an unrelated message by its position.
	atomic := needsAtomicRequest(batch)
	if (size > maxRequestBytes && len(batch) > 1) || (atomic && hasDependencies) {
		return r.submitParts(ctx, halves(batch))
	}

	result, err := r.send(ctx, jobs, atomic)
	e, isResponse := errors.AsType[*client.Error](err)
	_, isPartial := errors.AsType[*client.ItemsRejectedError](err)
	switch {
	case err == nil || isPartial:
		r.recordOutcomes(batch, result.Items)
	case isResponse && atomic && e.Status/100 == 4:
		return r.submitParts(ctx, splitRejected(batch, e))
	case !isResponse || e.Status != http.StatusRequestEntityTooLarge:
		return err
	case len(batch) > 1:
		return r.submitParts(ctx, halves(batch))
	case e.Type == "urn:orrery:problem:too_large":
		batch[0].reject(e.Code + ": " + e.Error())
	default:
		r.status.fail("message postponed; raise the proxy's request size limit", fmt.Errorf("message %s: %w", batch[0].id, err))
	}

	blockLanesOfPending(batch)
	return nil
}

// send sends one request. An atomic request is not repeated after a 429, because a quota may leave
// capacity for only some of its jobs.
func (r *relay) send(ctx context.Context, jobs [][]byte, atomic bool) (*api.BatchResult, error) {
	if atomic {
		ctx, r.cancelAtomicRequest = context.WithCancelCause(ctx)
		defer r.cancelAtomicRequest(nil)
	}
	return r.client.SubmitBatchJSON(ctx, jobs, client.BatchOptions{Atomic: atomic})
}

func (r *relay) onThrottled(e *client.Error) {
	if r.cancelAtomicRequest != nil {
		r.cancelAtomicRequest(e)
	}
}

func (r *relay) submitParts(ctx context.Context, parts [][]*message) error {
	for _, part := range parts {
		if err := r.submit(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

func (r *relay) recordOutcomes(batch []*message, items []api.BatchItem) {
	var postponed error
	for i, item := range items {
		problem := item.Problem
		switch {
		case problem == nil && item.ID != 0:
			batch[i].outcome = accepted
		case problem == nil:
			postponed = errors.New("the response has no job ID; check that --addr points to an Orrery node")
		case isCausedByJob(problem):
			batch[i].reject(problem.Code + ": " + client.ProblemError(problem).Error())
		default:
			postponed = client.ProblemError(problem)
		}
	}

	if postponed != nil {
		r.status.fail("messages postponed", postponed)
	}
}

// isCausedByJob reports whether p, the error for one job in a request, is specific to that job.
// Retrying such a job would delay the messages behind it indefinitely.
//
// That includes a 403. A token that is invalid or may not submit any jobs fails the whole request instead.
func isCausedByJob(p *api.Problem) bool {
	if p.Status == http.StatusTooManyRequests {
		return p.Code == "too_many_dependents"
	}
	return p.Status/100 == 4 && p.Code != "namespace_not_found"
}
