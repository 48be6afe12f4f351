package cluster

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/tinylib/msgp/msgp"
)

// futureCommand simulates a command from a newer version, with an unknown kind or an unknown field.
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
	b[at]++ // increment the field count in the map header
	b = msgp.AppendString(b, "new")
	return msgp.AppendBool(b, true), nil
}

// TestFollowerWithNewerVersion forwards commands from a newer follower to an older leader.
func TestFollowerWithNewerVersion(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		version string
		command futureCommand
		want    string // substring of the error
	}{
		{name: "unknown field", version: "v2", command: futureCommand{hasUnknownField: true}, want: `not support all options of this request, which was forwarded by version "v2"`},
		{name: "unknown kind", version: "v2", command: futureCommand{unknownKind: 200}, want: `not support commands of kind 200, which were written by version "v2"`},
	} {
		runSynctestCase(t, tt.name, func(t *testing.T) {
			c := newDBCluster(t, 3, 0, nil)
			c.submitJob(t, 0, "0")
			l := c.awaitLeaderIndex(t)
			i := (l + 1) % 3
			c.stop(t, i)
			c.configure = func(_ int, cfg *Config) { cfg.Version = tt.version }
			c.start(t, i)
			c.submitJob(t, i, "1") // wait until the node has found the leader
			tt.command.Submit = &command.Submit{Spec: testSpec("2")}
			// Other calls that are forwarded in the same batch must still succeed.
			var others sync.WaitGroup
			for range 8 {
				others.Go(func() {
					if _, err := c.node(i).Propose(t.Context(), validSubmitItem(`"x"`)); err != nil {
						t.Errorf("a concurrent call failed: %v", err)
					}
				})
			}
			_, err := c.node(i).Propose(t.Context(), command.Item{Command: tt.command})
			others.Wait()
			if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "leader_outdated" || e.Kind != job.Unavailable || !strings.Contains(e.Message, tt.want) {
				t.Errorf("Propose returned %v, want leader_outdated", err)
			}
			// The rejected command created no job, and the cluster still works.
			if id := c.submitJob(t, i, "3"); id != 11 {
				t.Errorf("the next job has ID %d, want 11", id)
			}
			c.verifyReplicasEqual(t)
		})
	}
}
