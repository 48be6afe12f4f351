package job

import "strings"

// IsGenericType reports whether a job type is one of the built-in types whose payload, rather than its name,
// says what a job does.
func IsGenericType(name string) bool {
	switch name {
	case "exec", "http", "file.info", "file.list", "file.get", "file.put", "file.delete", "agent.update":
		return true
	}
	return strings.HasPrefix(name, "service.")
}
