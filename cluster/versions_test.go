package cluster

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/tinylib/msgp/msgp"
)

// futureCommand is a command as a newer version writes it: of a kind of its own when kind is
// not zero, and with one more field when extra is set.
type futureCommand struct {
	*command.Submit
	unknownKind     command.Kind
	hasUnknownField bool
}

func (c futureCommand) Kind() command.Kind {
	if c.unknownKind != 0 {
		return c.unknownKind
	}
	return c.Submit.Kind()
}

func (c futureCommand) MarshalMsg(b []byte) ([]byte, error) {
	at := len(b)
	b, err := c.Submit.MarshalMsg(b)
	if err != nil || !c.hasUnknownField {
		return b, err
	}
	b[at]++ // the number of fields
	b = msgp.AppendString(b, "new")
	return msgp.AppendBool(b, true), nil
}

// TestFollowerWithNewerVersion lets a follower of a newer version forward what the leader may not
// know.
func TestFollowerWithNewerVersion(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		version string
		command futureCommand
		want    string // part of the refusal, "" for none
	}{
		{name: "the same commands", version: "v2"},
		{name: "one more field", version: "v2", command: futureCommand{hasUnknownField: true}, want: `not know all options of this request, which version "v2"`},
		{name: "another kind", version: "v2", command: futureCommand{unknownKind: 200}, want: `not know commands of kind 200, which version "v2"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newDBCluster(t, 3, 0, nil)
				c.submitJob(t, 0, "0")
				l := c.awaitLeaderIndex(t)
				i := (l + 1) % 3
				c.stop(t, i)
				c.configure = func(_ int, cfg *Config) { cfg.Version = tt.version }
				c.start(t, i)
				c.submitJob(t, i, "1") // it knows the leader
				tt.command.Submit = &command.Submit{Spec: testSpec("2")}
				// Those of other clients that leave with it are recorded.
				var others sync.WaitGroup
				for range 8 {
					others.Go(func() {
						if _, err := c.node(i).Propose(t.Context(), validSubmitItem(`"x"`)); err != nil {
							t.Errorf("another call: %v", err)
						}
					})
				}
				results, err := c.node(i).Propose(t.Context(), command.Item{Command: tt.command})
				others.Wait()
				if tt.want == "" {
					if err != nil || results[0].Job == 0 {
						t.Errorf("it says %v", err)
					}
					return
				}
				if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "leader_outdated" || e.Kind != job.Unavailable || !strings.Contains(e.Message, tt.want) {
					t.Errorf("it says %v", err)
				}
				// Nothing was recorded, and the cluster works.
				if id := c.submitJob(t, i, "3"); id != 11 {
					t.Errorf("the next job is %d", id)
				}
				c.verifyReplicasEqual(t)
			})
		})
	}
}
