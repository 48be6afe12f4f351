package clustertest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/tinylib/msgp/msgp"
)

// futureCommand simulates a command from a newer version.
type futureCommand struct {
	command.TrimFeed
	kind command.Kind
}

func (c *futureCommand) Kind() command.Kind { return c.kind }

// submitWithFutureField is a Submit command with an extra field from a newer version.
type submitWithFutureField struct{ command.Submit }

func (f *submitWithFutureField) Msgsize() int { return f.Submit.Msgsize() + 100 }

func (f *submitWithFutureField) MarshalMsg(b []byte) ([]byte, error) {
	plain, err := f.Submit.MarshalMsg(nil)
	if err != nil {
		return nil, err
	}
	n, fields, err := msgp.ReadMapHeaderBytes(plain)
	if err != nil {
		return nil, err
	}
	b = msgp.AppendMapHeader(b, n+1)
	b = msgp.AppendString(b, "field_of_a_version_to_come")
	b = msgp.AppendMapHeader(b, 1)
	b = msgp.AppendString(b, "with")
	b = msgp.AppendString(b, "something in it")
	return append(b, fields...), nil
}

// makeLeader transfers leadership to n.
func (c *Cluster) makeLeader(n *Node) {
	c.t.Helper()
	for c.AwaitLeader() != n {
		if _, err := c.AwaitLeader().TransferLeadership(context.WithoutCancel(c.t.Context()), n.ID); err != nil && job.KindOf(err) != job.Unavailable {
			c.t.Fatal(err)
		}
		c.AwaitFollowers()
	}
}

func TestMixedVersions(t *testing.T) {
	t.Parallel()
	run := newSynctestSubtestRunner(t)
	versions := func(i int, cfg *cluster.Config) {
		cfg.Version = "2.0.0"
		if i == 2 {
			cfg.Version = "1.9.0"
		}
	}
	run("only the old node stops on an unknown command, and its error names the version", func(t *testing.T) {
		c := Start(t, Config{Configure: versions})
		c.makeLeader(c.Nodes[0])
		old := c.Nodes[2]
		old.FakeMachine.FailApplyOnCommands(func(cmd command.Command) bool { return cmd.Kind() == command.KindTrimFeed })
		c.MustProposeWithRetry(c.Nodes[1], NewSubmitItem("before", ""))
		c.MustProposeWithRetry(c.Nodes[1], command.Item{Command: &command.TrimFeed{}})
		err := old.Wait()
		if err == nil || !strings.Contains(err.Error(), `an unsupported command of kind 21, written by Orrery version "2.0.0"; start this node with that version or a newer one`) {
			t.Errorf("Run on the old node returned %v, want an unknown command error", err)
		}
		c.MustProposeWithRetry(c.Nodes[1], NewSubmitItem("after", ""))
		c.AwaitConvergence()
		if old.FakeMachine.HasRequestID("after") {
			t.Error("the old node kept applying entries")
		}
		// Restart the old node with a state machine that supports the command. The node must then
		// catch up.
		c.StartNode(2)
		c.AwaitConvergence()
	})

	run("an old leader rejects an unknown command before committing it", func(t *testing.T) {
		c := Start(t, Config{Configure: versions})
		c.makeLeader(c.Nodes[2])
		_, err := c.Nodes[0].Propose(t.Context(), command.Item{Command: &futureCommand{kind: 250}})
		if job.KindOf(err) != job.Unavailable || !strings.Contains(err.Error(), `kind 250, which were written by version "2.0.0"`) {
			t.Errorf("Propose returned %v, want an unsupported command error", err)
		}
		c.MustProposeWithRetry(c.Nodes[0], NewSubmitItem("after", ""))
		c.AwaitConvergence()
	})

	run("an old follower ignores unknown fields", func(t *testing.T) {
		c := Start(t, Config{Configure: versions})
		c.makeLeader(c.Nodes[0])
		later := &submitWithFutureField{}
		later.Spec = NewSubmitItem("later", "").Command.(*command.Submit).Spec
		c.MustProposeWithRetry(c.Nodes[0], command.Item{Command: later})
		c.MustProposeWithRetry(c.Nodes[0], NewSubmitItem("after", ""))
		c.AwaitConvergence()
		if got := strings.Join(c.Nodes[2].FakeMachine.JobPayloads(), " "); got != "later after" {
			t.Errorf("got jobs %s, want both submitted jobs", got)
		}
	})
}

func TestRequestIDs(t *testing.T) {
	t.Parallel()
	run := newSynctestSubtestRunner(t)
	run("the next leader replays the result of a request whose response was lost", func(t *testing.T) {
		c := Start(t, Config{})
		for round := range 6 {
			l := c.AwaitLeader()
			f := c.AwaitFollowers()[round%2]
			// The leader receives the request, but its response is dropped.
			c.Net.CutOneWay(l.ID, f.ID)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			id := "request " + l.ID + string(rune('0'+round))
			if _, err := f.Propose(ctx, NewSubmitItem(id, id)); err == nil {
				t.Error("Propose succeeded although the response was dropped")
			}
			cancel()
			c.Net.Isolate(l.ID)
			second := c.MustProposeWithRetry(c.AwaitLeader(l), NewSubmitItem(id, id))
			third := c.MustProposeWithRetry(f, NewSubmitItem(id, id))
			if second[0].Job != third[0].Job || second[0].Index != third[0].Index {
				t.Errorf("%s returned different results: %+v and %+v", id, second, third)
			}
			c.Net.Heal()
			c.AwaitConvergence()
			if jobs := l.FakeMachine.JobPayloads(); len(jobs) != round+1 {
				t.Fatalf("got %d jobs, want %d", len(jobs), round+1)
			}
		}
	})
}
