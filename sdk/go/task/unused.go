package task

import (
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

// warnAboutOptions logs a warning, once, that names the task's options other than the used ones.
func (d Definition[In, Out]) warnAboutOptions(message string, used []string, fix string) {
	var names []string
	for field, value := range reflect.ValueOf(d).Fields() {
		if field.Name != "Type" && !value.IsZero() && !slices.Contains(used, field.Name) {
			names = append(names, field.Name)
		}
	}
	if len(names) > 0 {
		unused.Warn(message, "type", d.Type, "options", strings.Join(names, ", "), "fix", fix)
	}
}

func (d Definition[In, Out]) warnAboutPayload() {
	if d.Payload != nil {
		unused.Warn("a task's Payload field is ignored", "type", d.Type, "fix", "pass the payload as an argument")
	}
}
