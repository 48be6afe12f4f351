package builtin

import (
	"testing"

	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/text/errorline"
)

func TestProgressOfAKilledCommandIsNotItsError(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		code         int
		stdout, want string
	}{
		{124, "Connected OK", "status\nConnected OK"},
		{137, "starting dump", "status\nstarting dump"},
		{137, "ERROR: disk full", "ERROR: disk full\nstatus"},
		{1, "the feed is empty", "the feed is empty\nstatus"},
		{255, "the feed is empty", "the feed is empty\nstatus"},
	} {
		if got := exitMessage(supervise.Exit{Code: tt.code}, "status", errorline.Find(tt.stdout, "")); got != tt.want {
			t.Errorf("code %d after %q: got %q, want %q", tt.code, tt.stdout, got, tt.want)
		}
	}
}
