package cli

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// stdoutWasNotUTF8 reports whether the exec handler replaced invalid bytes in the stdout of a result. Masking
// and truncation rename the field too, but add no replacement characters.
func stdoutWasNotUTF8(result job.JSON) bool {
	var stdout struct {
		Altered   string `json:"stdout_altered"`
		Truncated string `json:"stdout_truncated"`
	}
	return json.Unmarshal(result, &stdout) == nil && strings.ContainsRune(stdout.Altered+stdout.Truncated, utf8.RuneError)
}
