package payloads

import (
	"github.com/orrery-io/orrery/api/job"
)

// newPayload returns a pointer to an empty payload of a built-in job type, or nil for any other type. It
// omits the test handlers echo, sleep and fail, whose names applications often use for their own handlers.
func newPayload(jobType string) any {
	switch jobType {
	case "exec":
		return new(Exec)
	case "http":
		return new(HTTP)
	case "file.info":
		return new(FileInfo)
	case "file.list":
		return new(FileList)
	case "file.get":
		return new(FileGet)
	case "file.put":
		return new(FilePut)
	case "file.delete":
		return new(FileDelete)
	case "service.status", "service.start", "service.stop", "service.restart", "service.reload":
		return new(Service)
	case "system.info", "system.metrics", "system.ping":
		return new(struct{})
	case "agent.update":
		return new(Update)
	}
	return nil
}

// IsBuiltin reports whether Validate checks the payloads of a job type.
func IsBuiltin(jobType string) bool { return newPayload(jobType) != nil }

// Validate returns the first error in the payload of a built-in job type, with a JSON pointer relative to
// the payload. It returns nil for any other type. Its cost is about linear in the payload's size.
// The secrets are the names that the job lists.
func Validate(jobType string, payload []byte, secrets ...string) *job.FieldError {
	return new(decoder).validateType(jobType, payload, secrets)
}

// ValidateLiterals is like Validate, but accepts any value that contains a workflow expression.
func ValidateLiterals(jobType string, payload []byte, secrets ...string) *job.FieldError {
	d := decoder{computed: map[string]bool{}}
	return d.validateType(jobType, payload, secrets)
}

func (d *decoder) validateType(jobType string, payload []byte, secrets []string) *job.FieldError {
	decoded := newPayload(jobType)
	if decoded == nil {
		return nil
	}
	if err := d.decode(payload, decoded); err != nil {
		return err
	}
	d.validateSecrets(decoded, secrets)
	return d.err
}
