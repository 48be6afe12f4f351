package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern identities, tokens and permissions.
var (
	AgentIDTaken       = define("agent_id_taken", "agent").rejects(job.Forbidden, "agent_id_taken")
	Denied             = define("denied", "identity", "permission", "target").rejects(job.Forbidden, "permission_denied")
	IdentityModified   = define("identity_modified", "identity").rejects(job.Conflict, "revision_conflict")
	IdentityNotFound   = define("identity_not_found", "identity").rejects(job.NotFound, "identity_not_found")
	TokenNotFound      = define("token_not_found", "token").rejects(job.NotFound, "token_not_found")
	TooManyTokens      = define("too_many_tokens", "identity", "count").rejects(job.Conflict, "too_many_tokens")
	UnknownRunAs       = define("unknown_run_as", "identity").rejects(job.Invalid, "unknown_identity")
	WatchTokenNotFound = define("watch_token_not_found", "token").rejects(job.NotFound, "token_not_found")
)

// Other facts about identities, tokens and permissions.
var (
	AllNamespaces         = define("all_namespaces")
	DefaultOverridden     = define("default_overridden", "cause", "field")
	DefaultQueueOf        = define("default_queue_of", "target")
	LimitDefaultsDenied   = define("limit_defaults_denied", "cause")
	NotOwner              = define("not_owner", "cause")
	PrivilegeDenied       = define("privilege_denied", "cause", "reason")
	PrivilegedCall        = define("privileged_call")
	PrivilegedType        = define("privileged_type")
	RoutingDefaultsDenied = define("routing_defaults_denied", "cause")
	RunAsDenied           = define("run_as_denied", "cause")
	SecretDenied          = define("secret_denied", "cause", "secret", "target")
	Target                = define("target", "workflow", "type", "queue", "namespace")
	WatchTokenOfOther     = define("watch_token_of_other")
)
