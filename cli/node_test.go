package cli

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/server"
)

// TestRunWithRestart checks how many times runWithRestartOnResync starts a node that keeps asking
// to be restarted.
func TestRunWithRestart(t *testing.T) {
	restartErr := fmt.Errorf("consensus: %w", server.ErrRestartRequired)
	for _, tt := range []struct {
		name  string
		after time.Duration
		times int
		err   error // what the node returns after its last restart request
		want  int   // number of starts
	}{
		{"one restart", time.Second, 1, nil, 2},
		{"restarts after long uptimes", time.Hour, 3, nil, 4},
		{"restart loop", time.Second, 9, nil, 2},
		{"other error", time.Second, 0, errors.New("the disk is full"), 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := &app{out: &output.Printer{Stderr: new(bytes.Buffer)}}
				starts := 0
				err := a.runWithRestartOnResync(t.Context(), func() error {
					time.Sleep(tt.after)
					if starts++; starts <= tt.times {
						return &nodeExitError{restartErr}
					}
					return tt.err
				})
				if starts != tt.want || !errors.Is(err, tt.err) && !errors.Is(err, restartErr) {
					t.Errorf("unexpected result: %d starts, error %v", starts, err)
				}
			})
		})
	}
}

func TestLocalURL(t *testing.T) {
	for in, want := range map[string]string{
		"127.0.0.1:7700": "http://127.0.0.1:7700",
		"[::]:80":        "http://127.0.0.1:80",
		"0.0.0.0:80":     "http://127.0.0.1:80",
		"[::1]:80":       "http://[::1]:80",
		":80":            "http://127.0.0.1:80",
	} {
		if got := "http://" + loopbackAddr(in); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
}

func TestStatusCommandIncludesCredentials(t *testing.T) {
	got := statusCommand("https://[::1]:7700", server.Config{TLSAuto: true, ClusterKeyFile: "cluster.key", TokenFile: "my token"})
	if want := "orrery cluster ca cluster.key | orrery cluster status --addr 'https://[::1]:7700' --ca-file /dev/stdin --token-file 'my token'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
