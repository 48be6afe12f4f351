package agent

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/task"
)

func TestHandleCollectedAlwaysPassesAList(t *testing.T) {
	t.Parallel()
	type event struct {
		N int `json:"n"`
	}
	a, err := New(Config{IgnoreEnvironment: true})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	digest := task.Definition[event, string]{Type: "digest", Collect: &api.CollectPolicy{Wait: time.Second}}
	HandleCollected(a, digest, func(_ context.Context, j *Job[[]event]) (string, error) { return fmt.Sprint(j.Args), nil })

	for payload, want := range map[string]string{
		`[{"n":1},{"n":2}]`: "[{1} {2}]",
		`{"n":3}`:           "[{3}]",
		``:                  "[{0}]",
		`[{"unknown":1}]`:   "",
	} {
		got, err := a.handlers[digest.Type](t.Context(), &RawJob{Payload: job.JSON(payload)})
		if (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("%s: got %v and %v, want %q", payload, got, err, want)
		}
	}
}
