package agentconn

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// These warnings report that a job's data differs from what its handler produced.
const (
	withheldResultWarning = "the result was withheld, because a secret of this job has changed or cannot be decrypted; " +
		"after you replace a secret, let its jobs finish before you restart a node"
	maskedResultWarning = "the result contains the value of a secret; leave it out, and list the secret in each job that needs it"
	maskedFieldWarning  = "the value of a secret was replaced with " + secret.Mask + " in the result; a job that needs the value must list the secret in its own secrets"
	maskedOutputWarning = "the value of a secret was overwritten with asterisks in the streamed output; leave it out, or use an artifact, which is not masked"
)

// renamedWhenMasked lists, by built-in job type, the fields of a result that masking renames.
var renamedWhenMasked = map[string][]string{
	"exec": {"stdout", "stderr"},
	"http": {"body", "json", "headers"},
}

// maskReturnValue masks a job's result, and keeps programs from mistaking a changed result for the original.
//
// Most changed results are discarded, and the warning shows their masked text to people. Renaming a field would not
// protect a typed reader, which would get the field's default value.
func (am *attemptMask) maskReturnValue(r *wire.Result) {
	original, originalBytes := slices.Clone(r.Result), slices.Clone(r.ResultBytes)
	r.Result = am.maskJSON(r.Result)
	am.maskBytes(r.ResultBytes)

	changed := !bytes.Equal(r.Result, original) || !bytes.Equal(r.ResultBytes, originalBytes)
	if !changed || r.ParsedOutcome() != job.OutcomeCompleted { // only a completed attempt's result is stored
		return
	}

	renamed, isRenamed := renameMaskedFields(original, r.Result, renamedWhenMasked[am.jobType])
	switch {
	case am.masker == nil:
		r.Discard(withheldResultWarning)
	case isRenamed:
		r.Result = renamed
		prependWarning(r, maskedFieldWarning)
	case len(r.Result) == 0:
		r.Discard(maskedResultWarning)
	default:
		r.Discard(sanitizeText(maskedResultWarning+"; with the value masked, it was "+string(r.Result), job.MaxWarningBytes))
	}
}

// renameMaskedFields adds the suffix "_altered" to the fields that differ between two versions of an object. It
// returns false if a field differs that is not among the given names, with or without a suffix.
func renameMaskedFields(original, masked job.JSON, names []string) (_ job.JSON, ok bool) {
	var before map[string]json.RawMessage
	if len(names) == 0 || json.Unmarshal(original, &before) != nil || !bytes.HasPrefix(masked, []byte("{")) {
		return nil, false
	}

	renamed := job.JSON("{")
	for name, value := range jsonscan.Fields(masked) {
		if !bytes.Equal(value, before[name]) {
			base, suffix, _ := strings.Cut(name, "_")
			if !slices.Contains(names, base) {
				return nil, false
			}
			if suffix == "" { // otherwise the agent has already marked the field as altered or truncated
				name += "_altered"
			}
		}
		if len(renamed) > 1 {
			renamed = append(renamed, ',')
		}
		quotedName, _ := json.Marshal(name) // a string is always encodable
		renamed = append(append(append(renamed, quotedName...), ':'), value...)
	}
	return append(renamed, '}'), true
}

// discardIfOutputMasked discards the result if masking changed the attempt's output stream, which must have ended.
// Readers have already received the changed bytes, so only the result can make them fail. am may be nil.
func (am *attemptMask) discardIfOutputMasked(r *wire.Result) {
	if am == nil || am.output == nil || r.ParsedOutcome() != job.OutcomeCompleted {
		return
	}
	if am.output.maskedJSON || am.output.stream.Changed() {
		prependWarning(r, maskedOutputWarning)
		r.Discard(r.Warning)
	}
}

// prependWarning puts text before the handler's own warning, which may fill the whole length limit.
func prependWarning(r *wire.Result, text string) {
	if r.Warning != "" {
		text += "; " + r.Warning
	}
	r.Warning = sanitizeText(text, job.MaxWarningBytes)
}
