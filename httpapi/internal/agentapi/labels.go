package agentapi

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// ValidateNewLabels returns the validation errors of labels that a client assigns to agents. Unlike the keys
// of metadata and of stored labels, their keys cannot contain white space, because a selector could not name them.
func ValidateNewLabels(pointer string, labels job.Labels) []job.FieldError {
	if errs := validate.Labels(pointer, labels); len(errs) > 0 {
		return errs
	}

	for _, label := range labels {
		if strings.ContainsFunc(label.Key, unicode.IsSpace) {
			detail := fmt.Sprintf("key %q cannot contain spaces, because a selector could not name it; write labels as in role=web", label.Key)
			return []job.FieldError{{Pointer: pointer, Detail: detail}}
		}
	}
	return nil
}
