package admission

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// EditAdmitter checks whether an edit may be applied to each of many stored jobs. It validates only
// the values that the edit sets. It is not safe for concurrent use.
//
// It caches the result of schema validation for each job type, and does not detect later changes to
// the type. So use an EditAdmitter only for a short time.
type EditAdmitter struct {
	admitter         *Admitter
	change           *job.JobChange
	cachedRejections map[editCacheKey]*Rejection
}

// editCacheKey is the key of EditAdmitter.cachedRejections. Whether an edit's new values are valid
// depends only on the job's type, its secrets and whether it uses the collect option. Jobs that agree on
// these can share a cached result.
type editCacheKey struct {
	jobType          model.Key
	secrets          string
	collectsPayloads bool
}

// NewEditAdmitter returns an EditAdmitter for the change c. All calls to its Admit method share one
// budget of MaxRequestCost.
func (a *Admitter) NewEditAdmitter(c *job.JobChange) *EditAdmitter {
	return &EditAdmitter{
		admitter:         a.WithBudget(budget.WithLimit(MaxRequestCost)),
		change:           c,
		cachedRejections: make(map[editCacheKey]*Rejection),
	}
}

// Admit returns nil if the change may be applied to j.
func (e *EditAdmitter) Admit(j *model.Job) *Rejection {
	target := editCacheKey{
		jobType:          model.KeyOf(j.Namespace, j.Type),
		secrets:          strings.Join(j.Secrets, " "),
		collectsPayloads: j.Collect != nil,
	}
	rejection, ok := e.cachedRejections[target]
	if !ok {
		rejection = e.admit(j)
		e.cachedRejections[target] = rejection
	}

	if rejection != nil {
		return rejection
	}
	return cmp.Or(
		CheckNewCommand(j.Type, e.change.Payload, j.Payload),
		checkStartTime(j, e.change, job.TimeOf(time.Now())),
		e.checkKeysUnchanged(j.Spec),
	)
}

// checkKeysUnchanged rejects a change that would alter the job's uniqueness digest or one of its
// computed keys. An edit does not recompute the stored digest and keys. If such a change were
// allowed, the job could bypass deduplication or a limit.
func (e *EditAdmitter) checkKeysUnchanged(stored *model.Spec) *Rejection {
	change := e.change
	hasComputedKeys := stored.Unique != nil || len(stored.KeyExpressions) > 0
	if !model.MayChangeKeys(change) || !hasComputedKeys {
		return nil
	}

	before := *stored
	after := *stored
	pointer := "" // the field that a rejection names; if several change, the last one below
	if change.Priority != nil {
		after.Priority = *change.Priority
		pointer = "/priority"
	}
	if change.Queue != "" {
		after.Queue = change.Queue
		pointer = "/queue"
	}
	if change.SetsPayload() {
		after.Payload = change.Payload
		after.PayloadBytes = change.PayloadBytes
		pointer = "/payload"
	}

	reject := func(description string) *Rejection {
		detail := "cannot be set: the edit would change " + description + "; submit a new job instead"
		return newRejection(codeKeyChanged, fieldError(pointer, detail))
	}
	if stored.Unique != nil {
		oldDigest, _ := uniqueDigest(&before)
		if digest, _ := uniqueDigest(&after); digest != oldDigest {
			return reject("a value that is used to detect duplicates of the job")
		}
	}

	if stored.Collect != nil { // the payload is an array of collected payloads, and only the first one determines the keys
		before.Payload, _ = valueAtPointer(before.Payload, "/0")
		after.Payload, _ = valueAtPointer(after.Payload, "/0")
	}
	if len(stored.KeyExpressions) == 0 {
		return nil
	}

	defer budget.AcquireForValue(len(before.Payload) + len(after.Payload))()
	oldVars, newVars := keyExpressionVars(&before), keyExpressionVars(&after)
	for _, text := range stored.KeyExpressions {
		// It is safe to ignore the errors. If an expression fails, Eval returns "", which is not a
		// valid key. So an edit that breaks an expression still shows up as a changed key.
		oldKey, _ := e.admitter.keyExpressionCache.Eval(text, oldVars, nil)
		if key, _ := e.admitter.keyExpressionCache.Eval(text, newVars, nil); key != oldKey {
			return reject("the key " + strconv.Quote(textutil.Excerpt(oldKey)) +
				", which is computed from " + textutil.Excerpt(text))
		}
	}
	return nil
}

// admit validates the values that the edit sets, without checking whether they change j's keys.
func (e *EditAdmitter) admit(j *model.Job) *Rejection {
	change := e.change
	if fieldErrs := model.ValidateJobEdit(change); len(fieldErrs) > 0 || !change.SetsPayload() {
		return newRejection(codeInvalidValue, fieldErrs)
	}

	typ := e.admitter.jobTypes.Type(model.KeyOf(j.Namespace, j.Type))
	if j.Collect == nil || typ == nil || len(typ.Schema) == 0 {
		return e.admitter.validatePayload(j.Namespace, model.Spec{
			Type:         j.Type,
			Payload:      change.Payload,
			PayloadBytes: change.PayloadBytes,
			Secrets:      j.Secrets,
		})
	}
	return e.validateCollectedPayloads(j)
}

// validateCollectedPayloads validates the new payload of a job that was submitted with the collect
// option. That payload is an array, and the schema applies to each element.
func (e *EditAdmitter) validateCollectedPayloads(j *model.Job) *Rejection {
	payloads := jsonscan.Trim(e.change.Payload)
	if len(payloads) == 0 || payloads[0] != '[' {
		return newRejection(CodeInvalidPayload,
			fieldError("/payload", "must be an array of payloads, because the job was submitted with collect"))
	}

	for i, item := range jsonscan.Elements(payloads) {
		if i == job.MaxCollectedPayloads {
			detail := "has more than " + strconv.Itoa(job.MaxCollectedPayloads) + " payloads, which is the limit for collect"
			return newRejection(CodeInvalidPayload, fieldError("/payload", detail))
		}
		if rejection := e.admitter.validatePayload(j.Namespace, model.Spec{Type: j.Type, Payload: item}); rejection != nil {
			for k := range rejection.Fields {
				field := &rejection.Fields[k]
				field.Pointer = "/payload/" + strconv.Itoa(i) + strings.TrimPrefix(field.Pointer, "/payload")
			}
			return rejection
		}
	}
	return nil
}
