package model

import (
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// HasErrorCode reports whether the first [job.Error] in err's chain has one of the given codes.
func HasErrorCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && slices.Contains(codes, e.Code)
}
