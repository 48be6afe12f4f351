package access

// IsAuditedType reports whether every job and call of a type is recorded in the audit log, because
// the type gives control over an agent's machine or network. The state machine depends on the result.
func IsAuditedType(jobType string) bool { return Matches(privilegedTypes, jobType) }
