package builtinhint

// For returns advice, such as "start an agent with --system", that enables a built-in job type. It
// returns "" if the type is not built in, or needs no flag.
func For(jobType string) string {
	switch jobType {
	case "exec":
		return "start an agent, or orrery dev, with --exec"
	case "http":
		return "start an agent with --http-requests"
	case "file.info", "file.list", "file.get":
		return "start an agent with --file DIR"
	case "file.put", "file.delete":
		return "start an agent with --file DIR and without --file-read-only"
	case "system.info", "system.metrics", "system.ping":
		return "start an agent with --system"
	case "service.status", "service.start", "service.stop", "service.restart", "service.reload":
		return "start an agent with --service UNITS"
	case "agent.update":
		return "start an agent with --update-key FILE"
	}
	return ""
}

// Suffix returns the advice of [For] as the end of a message, after a semicolon, or "".
func Suffix(jobType string) string {
	if hint := For(jobType); hint != "" {
		return "; " + hint
	}
	return ""
}

// IsAlwaysOffered reports whether `orrery agent start` handles a job type without any flag.
func IsAlwaysOffered(jobType string) bool {
	return jobType == "echo" || jobType == "sleep" || jobType == "fail"
}

// IsBuiltIn reports whether a job type has a built-in handler.
func IsBuiltIn(jobType string) bool { return IsAlwaysOffered(jobType) || For(jobType) != "" }
