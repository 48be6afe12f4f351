package cli

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// stdoutDamage records why the exec handler left the stdout field out of a result. Masking also renames the
// field, but does not count as damage.
type stdoutDamage struct {
	notUTF8, truncated bool
}

func stdoutDamageOf(result job.JSON) stdoutDamage {
	var stdout struct {
		Altered   string `json:"stdout_altered"`
		Truncated string `json:"stdout_truncated"`
	}
	if json.Unmarshal(result, &stdout) != nil {
		return stdoutDamage{}
	}
	return stdoutDamage{
		notUTF8:   strings.ContainsRune(stdout.Altered+stdout.Truncated, utf8.RuneError),
		truncated: stdout.Truncated != "",
	}
}

// problem returns a phrase that completes "its stdout", or "" if there is no damage.
func (d stdoutDamage) problem() string {
	switch {
	case d.notUTF8:
		return "is not valid UTF-8"
	case d.truncated:
		return "is too long for a result"
	}
	return ""
}
