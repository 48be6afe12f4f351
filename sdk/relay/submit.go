package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// maxRequestBytes is the size above which a batch is split without trying to send it.
const maxRequestBytes = 4 << 20

// submit sends the messages' jobs and records the outcomes. An error for a whole request may come
// from the relay's configuration or a proxy, so it rejects a message only if a node reports that the
// message alone is too large.
func (r *relay) submit(ctx context.Context, batch []*message) error {
	jobs := make([][]byte, len(batch))
	size := 0
	for i, m := range batch {
		jobs[i] = m.job
		size += len(m.job)
	}
	if size > maxRequestBytes && len(batch) > 1 {
		return r.submitHalves(ctx, batch)
	}

	result, err := r.client.SubmitBatchJSON(ctx, jobs, client.BatchOptions{})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusRequestEntityTooLarge {
		switch {
		case len(batch) > 1:
			return r.submitHalves(ctx, batch)
		case e.Type == "urn:orrery:problem:too_large":
			batch[0].reject(e.Code + ": " + e.Error())
		default:
			r.status.fail("message postponed; raise the proxy's request size limit", fmt.Errorf("message %s: %w", batch[0].id, err))
		}
		return nil
	}
	if _, isPartial := errors.AsType[*client.ItemsRejectedError](err); err != nil && !isPartial {
		return err
	}

	r.recordOutcomes(batch, result.Items)
	return nil
}

func (r *relay) submitHalves(ctx context.Context, batch []*message) error {
	if err := r.submit(ctx, batch[:len(batch)/2]); err != nil {
		return err
	}
	return r.submit(ctx, batch[len(batch)/2:])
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
