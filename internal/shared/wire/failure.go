package wire

import (
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// Base kinds beyond these limits are ignored.
const (
	maxBaseKinds     = 16
	maxBaseKindBytes = 100
)

// Public converts f to the form that jobs and calls report. It drops an HTTP status that is not in
// the range 100 to 599.
func (f *Failure) Public() *job.Failure {
	public := &job.Failure{
		Kind:      f.Kind,
		Message:   f.Message,
		Stack:     f.Stack,
		ExitCode:  f.ExitCode,
		Permanent: f.Permanent,
	}

	for _, kind := range f.BaseKinds[:min(len(f.BaseKinds), maxBaseKinds)] {
		if len(kind) <= maxBaseKindBytes && utf8.ValidString(kind) {
			public.BaseKinds = append(public.BaseKinds, kind)
		}
	}

	if f.HTTPStatus >= 100 && f.HTTPStatus <= 599 {
		public.HTTPStatus = f.HTTPStatus
	}
	if len(f.Step) <= job.MaxNameBytes && utf8.ValidString(f.Step) {
		public.Step = f.Step
	}
	return public
}

// FailureOf converts a stored failure to its protocol form. It returns nil if f is nil.
func FailureOf(f *job.Failure) *Failure {
	if f == nil {
		return nil
	}
	return &Failure{
		Kind:       f.Kind,
		BaseKinds:  f.BaseKinds,
		Message:    f.Message,
		Stack:      f.Stack,
		ExitCode:   f.ExitCode,
		Permanent:  f.Permanent,
		HTTPStatus: f.HTTPStatus,
		Step:       f.Step,
	}
}
