package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern agents, their enrollments and their twins.
var (
	AgentIDNotGranted         = define("agent_id_not_granted", "agent", "patterns").rejects(job.Forbidden, "permission_denied")
	AgentKeyInUse             = define("agent_key_in_use").rejects(job.Forbidden, "key_in_use")
	AgentKeyRevoked           = define("agent_key_revoked").rejects(job.Forbidden, "enrollment_revoked")
	EnrolledWithOtherKey      = define("enrolled_with_other_key", "agent").rejects(job.Forbidden, "agent_id_taken")
	EnrollmentActive          = define("enrollment_active", "agent", "state").rejects(job.Conflict, "enrollment_active")
	EnrollmentChanged         = define("enrollment_changed", "agent", "key", "expected").rejects(job.Conflict, "enrollment_changed")
	EnrollmentNotFound        = define("enrollment_not_found", "agent").rejects(job.NotFound, "enrollment_not_found")
	EnrollmentRevoked         = define("enrollment_revoked", "agent").rejects(job.Forbidden, "enrollment_revoked")
	InvalidTwin               = define("invalid_twin").rejects(job.Invalid, "invalid_twin")
	JoinTokenExpired          = define("join_token_expired", "time").rejects(job.Unauthorized, CodeInvalidJoinToken)
	JoinTokenOrphaned         = define("join_token_orphaned").rejects(job.Unauthorized, CodeInvalidJoinToken)
	JoinTokenUnknown          = define("join_token_unknown").rejects(job.Unauthorized, CodeInvalidJoinToken)
	JoinTokenUsedUp           = define("join_token_used_up", "limit").rejects(job.Unauthorized, CodeInvalidJoinToken)
	RevokedEnrollmentApproved = define("revoked_enrollment_approved", "agent").rejects(job.Conflict, "enrollment_revoked")
	StaleSession              = define("stale_session", "agent").rejects(job.Unavailable, "unavailable")
	TooManyJoinTokens         = define("too_many_join_tokens", "count").rejects(job.Conflict, "too_many_tokens")
	TooManyLabels             = define("too_many_labels", "agent", "limit").rejects(job.Invalid, "too_many_labels")
	TwinModified              = define("twin_modified", "side", "agent", "version").rejects(job.Conflict, "revision_conflict")
	TwinNotFound              = define("twin_not_found", "agent").rejects(job.NotFound, "twin_not_found")
	TwinTooLarge              = define("twin_too_large", "side", "agent", "bytes", "limit").rejects(job.TooLarge, "twin_too_large")
)

// Other facts about agents, their enrollments and their twins.
var (
	AgentMoved            = define("agent_moved", "node")
	AgentShutDown         = define("agent_shut_down")
	AgentUpgraded         = define("agent_upgraded", "from", "to")
	ConnectionClosed      = define("connection_closed")
	FirstConnection       = define("first_connection")
	HandlerVersionChanged = define("handler_version_changed")
	LabelsChanged         = define("labels_changed", "changes")
	LabelsReset           = define("labels_reset")
	LeaseExpired          = define("lease_expired")
	ReportedByAgent       = define("reported_by_agent")
	StopCompleted         = define("stop_completed", "action")
	Version               = define("version", "version")
)
