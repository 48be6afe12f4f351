package validate

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// maxQuotedBytes is the maximum length of user input quoted in an error message.
const maxQuotedBytes = 64

// Labels returns the validation errors of the labels at a JSON pointer.
func Labels(pointer string, labels job.Labels) []job.FieldError {
	if len(labels) > job.MaxLabels {
		return oneError(pointer, "has %d entries; the limit is %d", len(labels), job.MaxLabels)
	}

	for _, label := range labels {
		if label.Key == "" || len(label.Key) > job.MaxLabelKeyBytes || !textutil.IsPrintable(label.Key) {
			return oneError(pointer, "key %q must be 1 to %d bytes of printable text",
				textutil.Truncate(label.Key, maxQuotedBytes), job.MaxLabelKeyBytes)
		}
		if len(label.Value) > job.MaxLabelValueBytes || !utf8.ValidString(label.Value) {
			return oneError(pointer+"/"+label.Key, "must be at most %d bytes of UTF-8", job.MaxLabelValueBytes)
		}
	}
	return nil
}

// StepName returns a description of why name is not a valid step name, or "" if it is
// valid.
func StepName(name string) string {
	if name == "" || len(name) > job.MaxNameBytes || !utf8.ValidString(name) {
		return "must be 1 to 200 bytes of valid UTF-8"
	}
	return ""
}

// TwinState returns a description of why state is not a valid twin state or patch, or "" if
// it is valid.
func TwinState(state job.JSON) string {
	switch {
	case len(state) > job.MaxTwinStateBytes:
		return fmt.Sprintf("has %d bytes; the limit is %d", len(state), job.MaxTwinStateBytes)
	case !state.Valid() || bytes.TrimSpace(state)[0] != '{':
		return "is not a JSON object"
	case state.Depth() > job.MaxJSONDepth:
		return fmt.Sprintf("is nested more than %d levels deep", job.MaxJSONDepth)
	}
	return ""
}

func oneError(pointer, format string, args ...any) []job.FieldError {
	return []job.FieldError{{Pointer: pointer, Detail: fmt.Sprintf(format, args...)}}
}
