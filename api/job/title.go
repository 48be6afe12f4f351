package job

import (
	"cmp"
	"strings"
)

// IsGenericType reports whether a job type is one of the built-in types whose payload, rather than its name,
// says what a job does.
func IsGenericType(name string) bool {
	switch name {
	case "exec", "http", "file.info", "file.list", "file.get", "file.put", "file.delete", "agent.update":
		return true
	}
	return strings.HasPrefix(name, "service.")
}

// Title names a job's work for people. For a generic type, it is the job's "workflow/step" or else its
// schedule, if it has one. Otherwise, it is the type.
func (j *Job) Title() string {
	switch {
	case !IsGenericType(j.Type):
		return j.Type
	case j.Workflow != "" && j.RunStep != nil:
		return j.Workflow + "/" + j.RunStep.Step
	}
	return cmp.Or(j.Schedule, j.Type)
}
