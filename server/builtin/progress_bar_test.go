//go:build unix

package builtin

import (
	"strings"
	"testing"
)

func TestExecLogsLatestStateOfProgressBar(t *testing.T) {
	t.Parallel()
	o := startDefaultAgent(t).runJob("exec", `{"argv":["printf","\r1\r2\r3\ndone\r\n"]}`)
	var logged []string
	for _, line := range o.logLines {
		logged = append(logged, line.Text)
	}
	if got := strings.Join(logged, "|"); got != "3|done" {
		t.Errorf("got the log %q, want the last state and the next line", got)
	}
	if got := execResultOf(t, o).Stdout; got != "\r1\r2\r3\ndone\r\n" {
		t.Errorf("got the stdout %q, want every state", got)
	}
}
