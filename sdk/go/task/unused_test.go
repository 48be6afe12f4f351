package task

import (
	"bytes"
	"context"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

func TestUnusedOptionsAreLoggedOnce(t *testing.T) {
	var logs bytes.Buffer
	log.SetOutput(&logs)
	defer log.SetOutput(os.Stderr)
	unused.Reset()

	type definition = Definition[int, any]
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the calls need no node
	for range 2 {
		c, err := client.New(client.Config{IgnoreEnvironment: true})
		if err != nil {
			t.Fatal(err)
		}
		definition{Type: "payload", Payload: 1}.Submission(2)
		_, _ = definition{Type: "quiet", Timeout: time.Second, Requires: "gpu"}.Call(ctx, c, 1)
		_, _ = definition{Type: "call", MaxAttempts: 3, Requires: "gpu"}.Call(ctx, c, 1, func(o *client.CallOptions) { o.Agent = "a" })
	}
	if _, err := client.New(client.Config{IgnoreEnvironment: true, Pins: []string{"sha256/" + strings.Repeat("A", 43) + "="}}); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int{
		`type=call options="MaxAttempts, Requires"`: 1,
		"Payload field is ignored type=payload":     1,
		"Pins are ignored":                          1,
		"type=quiet":                                0,
	} {
		if got := strings.Count(logs.String(), text); got != want {
			t.Errorf("got %d warnings with %q, want %d:\n%s", got, text, want, &logs)
		}
	}
}
