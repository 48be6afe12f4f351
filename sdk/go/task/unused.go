package task

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// loggedWarnings holds the warnings that this process has logged.
var loggedWarnings sync.Map

// warnAboutOptions logs a warning, once, that names the task's options other than the used ones.
func (d Definition[In, Out]) warnAboutOptions(message string, used []string, fix string) {
	var unused []string
	for field, value := range reflect.ValueOf(d).Fields() {
		if field.Name != "Type" && !value.IsZero() && !slices.Contains(used, field.Name) {
			unused = append(unused, field.Name)
		}
	}
	if len(unused) > 0 {
		warnOnce(message, "type", d.Type, "options", strings.Join(unused, ", "), "fix", fix)
	}
}

func (d Definition[In, Out]) warnAboutPayload() {
	if d.Payload != nil {
		warnOnce("a task's Payload field is ignored", "type", d.Type, "fix", "pass the payload as an argument")
	}
}

func warnOnce(message string, attrs ...any) {
	if _, isLogged := loggedWarnings.LoadOrStore(fmt.Sprint(message, attrs), true); !isLogged {
		slog.Warn(message, attrs...)
	}
}
