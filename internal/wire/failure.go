package wire

import "github.com/orrery-io/orrery/api/job"

// Public converts f to the form that jobs and calls report. It drops an HTTP status that is not in
// the range 100 to 599.
func (f *Failure) Public() *job.Failure {
	public := &job.Failure{Kind: f.Kind, Message: f.Message, Stack: f.Stack, ExitCode: f.ExitCode, Permanent: f.Permanent}
	if f.HTTPStatus >= 100 && f.HTTPStatus <= 599 {
		public.HTTPStatus = f.HTTPStatus
	}
	return public
}

// FailureOf converts a stored failure to its protocol form. It returns nil if f is nil.
func FailureOf(f *job.Failure) *Failure {
	if f == nil {
		return nil
	}
	return &Failure{Kind: f.Kind, Message: f.Message, Stack: f.Stack, ExitCode: f.ExitCode, Permanent: f.Permanent, HTTPStatus: f.HTTPStatus}
}
