package submitapi

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// maxBodyExpansionFactor limits how much a bulk request may grow when defaults are applied. The
// maximum size of the expanded request is this factor multiplied by the maximum body size.
const maxBodyExpansionFactor = 2

// itemOverheadBytes is the memory that even an empty job or run holds during a bulk request: its
// command, its result and its part of the response.
const itemOverheadBytes = 1 << 10

// emptySubmitSize is what Submit.Msgsize estimates for an empty command. The real encoding omits
// most of those bytes, so ChargeJob subtracts this amount from its estimate.
var emptySubmitSize = new(command.Submit).Msgsize()

// BulkRequestBudget limits the memory and CPU time that one bulk request can consume. Limiting the
// body size is not enough, because a small item can be expensive: each item gets its own copy of
// the stored defaults, and each item is validated against stored schemas.
type BulkRequestBudget struct {
	handler  *Handler
	exchange *rest.Exchange
	itemNoun string // "jobs" or "runs"
	maxBytes int64

	usedBytes int64
	itemCount int

	// seenSelectors holds the distinct selectors seen so far in the request. selectorMatchCount is
	// a running total of the agents that those selectors are estimated to match.
	seenSelectors      map[selectorKey]bool
	selectorMatchCount int
	// agentCountByIndexKey counts the namespace's agents by attribute, such as the label env=prod.
	// The entry for the zero key counts all agents in the namespace.
	agentCountByIndexKey map[selector.IndexKey]int
}

// MaxSelectorMatches limits the number of (selector, matching agent) pairs in one request. For
// example, 100 distinct selectors that each match 1,000 agents count as 100,000 pairs. While the
// jobs are pending, the scheduler uses about 100 bytes per pair.
const MaxSelectorMatches = 500_000

// selectorKey identifies a group of jobs that have the same queue, type, selector and resources. The
// scheduler keeps one set of matching agents for each such group.
type selectorKey struct{ queue, jobType, selectorText, resources string }

// NewExpansionBudget returns the budget that limits the expanded size of one bulk request. It also
// stores a separate work budget in x.AdmissionWorkBudget. The work budget rejects further work once
// the request is cancelled.
func (h *Handler) NewExpansionBudget(x *rest.Exchange, noun string, bodyLimit int64) *BulkRequestBudget {
	x.AdmissionWorkBudget = budget.New(x.Context(), admission.MaxRequestCost)
	return &BulkRequestBudget{handler: h, exchange: x, itemNoun: noun, maxBytes: maxBodyExpansionFactor * bodyLimit}
}

// ChargeJob charges one job to the budget. c is the job's Submit command and may be nil. The
// rejection argument is the error if the job was rejected, and nil otherwise.
func (e *BulkRequestBudget) ChargeJob(c *command.Submit, rejection error) error {
	size := 0
	if c != nil {
		size = c.Msgsize() - emptySubmitSize
		e.countSelectorMatches(&c.Spec)
	}
	return e.chargeItem(size, rejection)
}

// countSelectorMatches estimates how many agents a job's selector can match, and adds the estimate
// to selectorMatchCount. The estimate considers only the selector's equality tests.
func (e *BulkRequestBudget) countSelectorMatches(spec *model.Spec) {
	key := selectorKey{queue: spec.Queue, jobType: spec.Type, selectorText: spec.Requires, resources: spec.Resources.Positive().String()}
	if spec.Requires == "" && key.resources == "" || e.seenSelectors[key] {
		return
	}

	if e.seenSelectors == nil {
		e.seenSelectors = make(map[selectorKey]bool)
	}
	e.seenSelectors[key] = true
	if len(e.seenSelectors) == 1 {
		return // do not count the first selector, so that most requests do not have to load the agents
	}

	if e.agentCountByIndexKey == nil {
		agents := e.handler.Backend.AgentsInNamespace(e.exchange.Namespace)
		e.agentCountByIndexKey = map[selector.IndexKey]int{{}: len(agents)}
		for _, agent := range agents {
			selector.EachIndexKey(agent, func(k selector.IndexKey) { e.agentCountByIndexKey[k]++ })
		}
	}

	compiled, err := e.handler.Admitter.WithBudget(e.exchange.AdmissionWorkBudget).CompileSelector(spec.Requires)
	if err != nil {
		return // the work budget is exhausted; chargeItem will report the error
	}

	// A matching agent passes every equality test, so the rarest attribute bounds the number of matches.
	matches := e.agentCountByIndexKey[selector.IndexKey{}]
	for _, k := range compiled.IndexKeys() {
		matches = min(matches, e.agentCountByIndexKey[k])
	}
	e.selectorMatchCount += matches
}

// ChargeRun charges one workflow run to the budget. The argument c is the command that starts the
// run, and may be nil. The last argument is the error that rejected the run, or nil.
func (e *BulkRequestBudget) ChargeRun(c *command.StartRun, rejection error) error {
	size := 0
	if c != nil {
		size = c.Msgsize()
	}
	return e.chargeItem(size, rejection)
}

// chargeItem adds one job or run of the given size to the request's totals, and reserves memory for
// it. If a limit is exceeded, chargeItem returns an error, and the whole request fails.
//
// If this item has already been rejected, the caller passes that error as well. Its message is
// added to the size, because the message can be large when it quotes a stored schema.
func (e *BulkRequestBudget) chargeItem(size int, rejection error) error {
	if httpErr, ok := errors.AsType[*rest.HTTPError](rejection); ok {
		size += len(httpErr.Cause.Message)
		for _, field := range httpErr.FieldErrors {
			size += len(field.Pointer) + len(field.Detail)
		}
	}

	e.itemCount++
	e.usedBytes += int64(size)

	err := e.exchange.AdmissionWorkBudget.Err()
	switch {
	case errors.Is(err, budget.ErrExceeded):
		limit := fmt.Sprintf("%d work units for one request", admission.MaxRequestCost)
		return e.tooLargeError(limit, "simplify their schemas, key expressions and selectors")
	case err != nil:
		return err
	case e.selectorMatchCount > MaxSelectorMatches:
		limit := fmt.Sprintf("%d selector checks (agents times distinct selectors) for one request", MaxSelectorMatches)
		return e.tooLargeError(limit, "use fewer distinct selectors and resources")
	case e.usedBytes > e.maxBytes:
		limit := fmt.Sprintf("%d MiB for one request, including their defaults and validation errors", e.maxBytes>>20)
		return e.tooLargeError(limit, "make the defaults smaller")
	case !e.exchange.TryReserveBodyMemory(e.usedBytes + int64(e.itemCount)*itemOverheadBytes):
		return rest.ErrNoMemory
	}
	return nil
}

func (e *BulkRequestBudget) tooLargeError(limit, fix string) error {
	err := rest.TooLarge("", fmt.Sprintf("the first %d %s exceed the limit of %s", e.itemCount, e.itemNoun, limit))
	err.Cause = err.Cause.WithHint("nothing was created; send at most %d of these %s per request, or %s",
		max(1, e.itemCount-1), e.itemNoun, fix)
	return err
}
